//go:build integration

package tiered

import (
	"bytes"
	"flag"
	"fmt"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/barnabas-log/barnabas"
	"github.com/barnabas-log/barnabas/produce"
)

var (
	measure = flag.Bool("measure", false, "print the speed of tiered storage beside that of minio-go, in place of a test")
	delay   = flag.Duration("delay", 0, "with -measure, the delay of each request to the store")
)

func printFigures(t *testing.T) {
	const segmentBytes, records = 64 << 20, 1 << 30 / recordBytes
	s := startSeaweed(t)
	s.delay.Store(int64(*delay))
	c := startCluster(t, s, 2)
	c.fill("events", segmentBytes, records)
	c.fill("live", segmentBytes, 0)
	local, _ := c.localSegments(c.nodes[0], "events")
	c.run("topic alter events -c remote.storage.enable=true")
	await(t, "the segments are uploaded", func() bool { return s.manifests.Load() == int64(local-1) })
	upload, segments := s.lastManifest.Load().Sub(*s.firstPut.Load()), s.segments()
	readingLocal := c.produceLatency(func() { c.readAll("events", records) })
	c.run("topic alter events -c local.retention.bytes=1")
	c.awaitEviction("events", segmentBytes)

	var size float64
	content := bytes.Repeat(c.noise, segmentBytes/len(c.noise))
	for _, o := range segments {
		size += float64(o.Size)
	}
	uploadWith := func(prefix string, options minio.PutObjectOptions) time.Duration {
		return timeOf(func() {
			for i, o := range segments {
				_, err := s.client.PutObject(t.Context(), bucket, fmt.Sprint(prefix, i), bytes.NewReader(content[:o.Size]), o.Size, options)
				must(t, err)
			}
		})
	}
	plainUpload := uploadWith("plain/", minio.PutObjectOptions{})
	singleRequestUpload := uploadWith("single/", minio.PutObjectOptions{DisableMultipart: true, SendContentMd5: true, DisableContentSha256: true})
	plainRead := timeOf(func() {
		for _, o := range segments {
			object, err := s.client.GetObject(t.Context(), bucket, o.Key, minio.GetObjectOptions{})
			must(t, err)
			_, err = io.CopyBuffer(struct{ io.Writer }{io.Discard}, object, content[:1<<20])
			must(t, err)
			must(t, object.Close())
		}
	})
	s.gets.Store(0)
	read := timeOf(func() { c.readAll("events", int(size/recordBytes)) })
	gets := s.gets.Load()
	alone := c.produceLatency(func() { time.Sleep(3 * time.Second) })
	reading := c.produceLatency(func() { c.readAll("events", records) })

	compare := func(what string, took, plain time.Duration) {
		fmt.Printf("%s: %.0f MB/s, minio-go %.0f MB/s, ratio %.2f\n", what, size/1e6/took.Seconds(), size/1e6/plain.Seconds(), plain.Seconds()/took.Seconds())
	}
	compare("upload", upload, plainUpload)
	compare("upload, against one request with a checksum", upload, singleRequestUpload)
	compare("read", read, plainRead)
	fmt.Printf("GET requests per GiB read: %.0f\n", float64(gets)/size*(1<<30))
	fmt.Printf("produce p99: %v alone, %v while history is read from remote storage, %v from local disk\n", alone, reading, readingLocal)
	fmt.Printf("a new replica of 1 GiB copies %d MB\n", c.moveToNode2("events")/1e6)
}

func timeOf(f func()) time.Duration {
	began := time.Now()
	f()
	return time.Since(began)
}

// produceLatency returns the 99th percentile of one producer's requests, sent one at a time while during runs.
func (c *testCluster) produceLatency(during func()) time.Duration {
	producer, stop, result := c.client.Producer(produce.Options{}), make(chan struct{}), make(chan []time.Duration, 1)
	go func() {
		var took []time.Duration
		for {
			took = append(took, timeOf(func() {
				if err := producer.Produce(c.t.Context(), barnabas.Record{Topic: "live", Value: c.noise[:1000]}); err != nil {
					c.t.Error(err)
				}
			}))
			select {
			case <-stop:
				result <- took
				return
			case <-time.After(2 * time.Millisecond):
			}
		}
	}()
	func() {
		defer close(stop)
		during()
	}()
	took := slices.Sorted(slices.Values(<-result))
	return took[len(took)*99/100].Round(10 * time.Microsecond)
}
