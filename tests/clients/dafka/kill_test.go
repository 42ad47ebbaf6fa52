//go:build integration

package dafka

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/test/seeds"
	"github.com/barnabas-log/barnabas/tests/harness/node"
	"github.com/barnabas-log/barnabas/tests/harness/process"
)

func TestMain(m *testing.M) { node.Main(m) }

// server is a tower or a store that can be killed and restarted.
type server struct {
	t       *testing.T
	args    []string
	process process.Process
}

// spawn starts a command and waits until it is ready.
func spawn(t *testing.T, args ...string) *server {
	s := &server{t: t, args: append([]string{"dafka"}, args...)}
	s.start()
	t.Cleanup(s.kill)
	return s
}

func (s *server) start() {
	s.t.Helper()
	err := s.process.Start(exec.Command(node.Binary(s.t), s.args...))
	if err == nil {
		_, err = s.process.AwaitReady(time.Minute)
	}
	if err != nil {
		s.t.Fatalf("%v: %v", s.args, err)
	}
}

func (s *server) kill() { _ = s.process.Kill() }

// processMesh has a tower and stores that are separate processes, on fixed ports.
type processMesh struct {
	*mesh
	tower  *server
	stores []*server
	flags  []string
}

func newProcessMesh(t *testing.T, stores int) *processMesh {
	m := &processMesh{mesh: newMesh(t)}
	_ = m.mesh.tower.Close(canceledContext())
	sub, pub := "tcp://"+node.FreeAddr(t), "tcp://"+node.FreeAddr(t)
	m.config.Beacon.Sub, m.config.Beacon.Pub = []string{sub}, []string{pub}
	m.tower = spawn(t, "tower", "--sub", sub, "--pub", pub)
	m.flags = []string{
		"--sub", sub, "--pub", pub, "-o", "beacon/bind=tcp://127.0.0.1:*", "-o", "beacon/address=127.0.0.1", "-o", "beacon/interval=50",
		"-o", "beacon/timeout=1000", "-o", "producer/head_interval=100",
	}
	for range stores {
		m.stores = append(m.stores, spawn(t, append([]string{"store", "--data-dir", t.TempDir()}, m.flags...)...))
	}
	return m
}

// producerRun is one run of a producer process: how many lines it was given, and whether it exited successfully,
// which means that stores have all of them.
type producerRun struct {
	dir       string
	lines     int
	succeeded bool
}

// produce runs a durable producer and kills it if it has not exited within limit. Each line contains the number of
// the run.
func (m *processMesh) produce(number, lines int, dir string, limit time.Duration) producerRun {
	var in bytes.Buffer
	for i := range lines {
		fmt.Fprintf(&in, "%d/%d %s\n", number, i, strings.Repeat("x", i%100))
	}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	cmd := exec.CommandContext(ctx, node.Binary(m.T), append([]string{"dafka", "produce", "letters", "-o", "producer/dir=" + dir}, m.flags...)...)
	cmd.Stdin = &in
	out, err := cmd.CombinedOutput()
	if err != nil && ctx.Err() == nil {
		m.Errorf("run %d: %v\n%s", number, err, out)
	}
	return producerRun{dir, lines, err == nil}
}

// Towers, stores and producers are killed repeatedly. The records of a producer that exited successfully are stored
// once and in order; of a killed producer, a prefix is stored.
func TestRecordsSurviveRandomKills(t *testing.T) {
	rounds := node.Rounds(t, 6)
	m := newProcessMesh(t, 2)
	var mu sync.Mutex
	runs, seed := map[int]producerRun{}, seeds.One(t)
	var producing sync.WaitGroup
	for w := range 3 {
		dir := filepath.Join(t.TempDir(), strconv.Itoa(w))
		random := rand.New(rand.NewPCG(seed, uint64(w)+1))
		producing.Go(func() {
			for i := range rounds {
				number, limit := w*1000+i, time.Duration(50+random.IntN(1500))*time.Millisecond
				if i == rounds-1 {
					limit = 2 * waitTimeout // The last run is allowed to finish.
				}
				l := m.produce(number, 1+random.IntN(3000), dir, limit)
				mu.Lock()
				runs[number] = l
				mu.Unlock()
			}
		})
	}
	done := make(chan struct{})
	go func() { producing.Wait(); close(done) }()
	random := rand.New(rand.NewPCG(seed, 0))
	victims := append([]*server{m.tower}, m.stores...)
	for going := true; going; {
		select {
		case <-done:
			going = false
		case <-time.After(time.Duration(random.IntN(600)) * time.Millisecond):
			v := victims[random.IntN(len(victims))]
			v.kill()
			time.Sleep(time.Duration(random.IntN(100)) * time.Millisecond)
			v.start()
		}
	}
	m.check(runs)
}

// check consumes all records and compares them with what the producer runs guarantee.
func (m *processMesh) check(runs map[int]producerRun) {
	m.Helper()
	c := m.consumer("letters")
	got, wants := map[int]int{}, 0 // Lines per run.
	for _, l := range runs {
		if l.succeeded {
			wants += l.lines
		}
	}
	next := map[string]uint64{} // Next sequence per producer.
	for ctx := testContext(m.T); wants > 0; {
		r, err := c.Next(ctx)
		if err != nil {
			m.Fatalf("%d lines are missing: %v; lag %v", wants, err, c.Lag())
		}
		var number, line int
		if _, err := fmt.Sscanf(string(r.Content), "%d/%d", &number, &line); err != nil {
			m.Fatalf("%q: %v", r.Content, err)
		}
		if r.Sequence != next[r.Producer] || line != got[number] {
			m.Fatalf("run %d: line %d, sequence %d; line %d and %d come next", number, line, r.Sequence, got[number], next[r.Producer])
		}
		next[r.Producer]++
		got[number]++
		if l := runs[number]; l.succeeded {
			wants--
		} else if got[number] > l.lines {
			m.Fatalf("run %d had %d lines", number, l.lines)
		}
	}
	if len(next) != 3 {
		m.Errorf("3 producers, and %d addresses", len(next))
	}
	if _, err := c.Next(shortContext(m.T)); !errors.Is(err, context.DeadlineExceeded) {
		m.Errorf("one more record: %v", err)
	}
}

// shortContext returns a context for waiting on something that should not happen.
func shortContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), 200*time.Millisecond)
	t.Cleanup(cancel)
	return ctx
}
