package partition

import (
	"errors"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/record"
)

// recompress compresses a batch according to the topic's compression.type. With the usual value, "producer", it
// returns b unchanged.
func recompress(cfg *config.Topic, b record.Batch) (record.Batch, error) {
	codec, level := b.Codec(), -1
	switch cfg.Compression.Type {
	case "uncompressed":
		codec = record.None
	case "gzip":
		codec, level = record.Gzip, cfg.Compression.GzipLevel
	case "snappy":
		codec = record.Snappy
	case "lz4":
		codec, level = record.LZ4, cfg.Compression.LZ4Level
	case "zstd":
		codec, level = record.Zstd, cfg.Compression.ZstdLevel
	}
	if codec == b.Codec() {
		return b, nil
	}
	again, err := record.Recompress(b, codec, level, int(cfg.MaxMessageBytes))
	if errors.Is(err, record.ErrTooBig) { // Like Kafka, apply max.message.bytes to the recompressed batch too.
		return nil, &record.Error{Kind: record.TooLarge, Message: err.Error()}
	}
	return again, err
}
