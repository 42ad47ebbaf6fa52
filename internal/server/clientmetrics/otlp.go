package clientmetrics

import (
	"errors"
	"math"

	"google.golang.org/protobuf/encoding/protowire"
)

// ErrMalformed says that a push is not OpenTelemetry metrics in protobuf.
var ErrMalformed = errors.New("telemetry: malformed metrics")

// Kind determines how the values of a metric are aggregated.
type Kind int8

// The kinds of data points, by how they are aggregated.
const (
	// Value is an instantaneous value: a gauge, a cumulative sum or a non-monotonic sum.
	Value Kind = iota
	// Delta is what was added since the client's last push.
	Delta
	// Distribution is the count and sum of the values observed since the last push.
	Distribution
)

// Point is one data point of a metric.
type Point struct {
	Name  string // Aliases the input buffer.
	Kind  Kind
	Value float64 // For a distribution, the sum of its samples.
	Count uint64  // The number of samples in a distribution.
}

// The OpenTelemetry field numbers that are decoded (opentelemetry-proto, metrics/v1/metrics.proto). All other fields
// are skipped.
const (
	dataResources = 1

	resourceScopes = 2

	scopeMetrics = 2

	metricName         = 1
	metricGauge        = 5
	metricSum          = 7
	metricHistogram    = 9
	metricExpHistogram = 10
	metricSummary      = 11

	pointsField      = 1
	temporalityField = 2
	monotonicField   = 3
	temporalityDelta = 1

	numberDouble = 4
	numberInt    = 6

	distributionCount = 4
	distributionSum   = 5
)

// ReadMetrics calls each for every data point in a MetricsData message. It retains nothing and allocates nothing
// larger than its input.
func ReadMetrics(b []byte, each func(Point)) error {
	return eachMessage(b, dataResources, func(b []byte) error {
		return eachMessage(b, resourceScopes, func(b []byte) error {
			return eachMessage(b, scopeMetrics, func(b []byte) error { return readMetric(b, each) })
		})
	})
}

// readMetric reads one Metric. Its name may follow its points.
func readMetric(b []byte, each func(Point)) error {
	var name string
	err := eachField(b, func(f field) error {
		if f.number == metricName && f.wire == protowire.BytesType {
			name = string(f.bytes)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return eachField(b, func(f field) error {
		if f.wire != protowire.BytesType {
			return nil
		}
		switch f.number {
		case metricGauge:
			return readNumbers(f.bytes, name, Value, each)
		case metricSum:
			return readSum(f.bytes, name, each)
		case metricHistogram, metricExpHistogram:
			return readHistogram(f.bytes, name, each)
		case metricSummary: // Summaries are always cumulative.
			return checkMessages(f.bytes)
		}
		return nil
	})
}

// readSum reads a Sum. Monotonic delta sums can be added up; other sums are treated as instantaneous values.
func readSum(b []byte, name string, each func(Point)) error {
	delta, monotonic, err := readTemporality(b)
	if err != nil {
		return err
	}
	kind := Value
	if delta && monotonic {
		kind = Delta
	}
	return readNumbers(b, name, kind, each)
}

// readHistogram reads a plain or exponential histogram. It skips cumulative ones, which cannot be aggregated and do
// not describe the present.
func readHistogram(b []byte, name string, each func(Point)) error {
	delta, _, err := readTemporality(b)
	if err != nil {
		return err
	}
	return eachMessage(b, pointsField, func(b []byte) error {
		p := Point{Name: name, Kind: Distribution}
		err := eachField(b, func(f field) error {
			switch {
			case f.number == distributionCount && f.wire == protowire.Fixed64Type:
				p.Count = f.value
			case f.number == distributionSum && f.wire == protowire.Fixed64Type:
				p.Value = math.Float64frombits(f.value)
			}
			return nil
		})
		if err == nil && delta {
			each(p)
		}
		return err
	})
}

// readTemporality reads the temporality and monotonicity of a sum or histogram.
func readTemporality(b []byte) (delta, monotonic bool, err error) {
	err = eachField(b, func(f field) error {
		switch {
		case f.number == temporalityField && f.wire == protowire.VarintType:
			delta = f.value == temporalityDelta
		case f.number == monotonicField && f.wire == protowire.VarintType:
			monotonic = f.value != 0
		}
		return nil
	})
	return delta, monotonic, err
}

// readNumbers reads the NumberDataPoints of a gauge or a sum.
func readNumbers(b []byte, name string, kind Kind, each func(Point)) error {
	return eachMessage(b, pointsField, func(b []byte) error {
		p, has := Point{Name: name, Kind: kind}, false
		err := eachField(b, func(f field) error {
			switch {
			case f.number == numberDouble && f.wire == protowire.Fixed64Type:
				p.Value, has = math.Float64frombits(f.value), true
			case f.number == numberInt && f.wire == protowire.Fixed64Type:
				p.Value, has = float64(int64(f.value)), true
			}
			return nil
		})
		if err == nil && has {
			each(p)
		}
		return err
	})
}

// checkMessages only checks that a message is well formed.
func checkMessages(b []byte) error {
	return eachMessage(b, pointsField, func(b []byte) error { return eachField(b, func(field) error { return nil }) })
}

// field is one field of a message.
type field struct {
	number protowire.Number
	wire   protowire.Type
	value  uint64 // The value of a varint field, or the bits of a fixed-size field.
	bytes  []byte
}

// eachMessage calls each for every field with the given number. Each such field must be a message.
func eachMessage(b []byte, number protowire.Number, each func([]byte) error) error {
	return eachField(b, func(f field) error {
		if f.number != number {
			return nil
		}
		if f.wire != protowire.BytesType {
			return ErrMalformed
		}
		return each(f.bytes)
	})
}

// eachField reads a message to its end.
func eachField(b []byte, each func(field) error) error {
	for len(b) > 0 {
		f, rest, err := readField(b)
		if err != nil {
			return err
		}
		if err := each(f); err != nil {
			return err
		}
		b = rest
	}
	return nil
}

// readField reads the field at the start of b. Groups are rejected, because OTLP has none.
func readField(b []byte) (f field, rest []byte, err error) {
	var n int
	if f.number, f.wire, n = protowire.ConsumeTag(b); n < 0 {
		return f, nil, ErrMalformed
	}
	switch b = b[n:]; f.wire {
	case protowire.VarintType:
		f.value, n = protowire.ConsumeVarint(b)
	case protowire.Fixed64Type:
		f.value, n = protowire.ConsumeFixed64(b)
	case protowire.Fixed32Type:
		_, n = protowire.ConsumeFixed32(b) // None of the decoded fields has this wire type, so skip the value.
	case protowire.BytesType:
		f.bytes, n = protowire.ConsumeBytes(b)
	default:
		return f, nil, ErrMalformed
	}
	if n < 0 {
		return f, nil, ErrMalformed
	}
	return f, b[n:], nil
}
