//go:build integration

package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// kubelet runs the pods of all machines. Unlike a real one it never restarts a container: a broker that exits fails the test.
type kubelet struct {
	*controlPlane
	network *podNetwork
	image   string // A directory with the files of the image.

	mu   sync.Mutex
	pods []*pod // All that were ever started, in that order.
	// beforeReady has a function per namespace. It is called when a pod's readiness probe first succeeds, before Kubernetes learns of it.
	beforeReady map[string]func(*pod)
}

func startKubelet(t *testing.T, c *controlPlane, network *podNetwork) *kubelet {
	t.Helper()
	k := &kubelet{controlPlane: c, network: network, image: buildImage(t, c.dir), beforeReady: map[string]func(*pod){}}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	t.Cleanup(func() {
		cancel()
		running.Wait()
		if t.Failed() {
			for _, p := range k.pods {
				t.Logf("the log of %s/%s at %s ends with:\n%s", p.Metadata.Namespace, p.Metadata.Name, p.ip, tail(p.logFile(), 2<<10))
			}
		}
	})
	running.Go(func() {
		known := map[string]*pod{}
		for ; ctx.Err() == nil; time.Sleep(pollInterval) {
			objects, err := list[podObject](c, "/api/v1/pods?resourceVersion=0&fieldSelector=spec.nodeName!=")
			if err != nil {
				t.Errorf("listing pods: %v", err)
				return
			}
			for _, o := range objects {
				p := known[o.Metadata.UID]
				if p == nil {
					p = &pod{podObject: o, kubelet: k, root: filepath.Join(c.dir, o.Metadata.UID), deleted: make(chan time.Duration, 1)}
					known[o.Metadata.UID] = p
					running.Go(func() {
						if err := p.run(ctx); err != nil {
							t.Errorf("pod %s: %v", o.Metadata.Name, err)
						}
					})
				}
				if o.Metadata.DeletionTimestamp != nil && !p.terminating.Swap(true) {
					p.deleted <- time.Duration(o.Metadata.DeletionGracePeriodSeconds) * time.Second
				}
			}
		}
	})
	return k
}

// started returns every pod that was started with the given name, oldest first.
func (k *kubelet) started(namespace, name string) (pods []*pod) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, p := range k.pods {
		if p.Metadata.Namespace == namespace && p.Metadata.Name == name {
			pods = append(pods, p)
		}
	}
	return pods
}

func (k *kubelet) setBeforeReady(namespace string, f func(*pod)) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.beforeReady[namespace] = f
}

func (p *pod) path() string {
	return "/api/v1/namespaces/" + p.Metadata.Namespace + "/pods/" + p.Metadata.Name
}

func (p *pod) logFile() string { return p.root + ".log" }

// run starts the pod's container, and reports its status until it exits or ctx ends.
func (p *pod) run(ctx context.Context) error {
	if err := p.createSandbox(); err != nil {
		return err
	}
	defer p.netns.Close()
	log, err := os.Create(p.logFile())
	if err != nil {
		return err
	}
	defer log.Close()
	cmd, err := p.start(nil, log, p.args...)
	if err != nil {
		return err
	}
	p.kubelet.mu.Lock()
	p.kubelet.pods = append(p.kubelet.pods, p)
	p.kubelet.mu.Unlock()
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()
	defer cmd.Process.Kill()

	if err := p.report("Running", false); err != nil {
		return err
	}
	var kill <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return nil
		case grace := <-p.deleted:
			_ = cmd.Process.Signal(syscall.SIGTERM) // The process may have just exited.
			kill = time.After(grace)
		case <-kill:
			return errors.New("it did not stop within its grace period")
		case exit := <-exited:
			return p.finish(exit)
		case <-time.After(pollInterval):
			if err := p.runProbes(); err != nil {
				return err
			}
		}
	}
}

// finish reports that the container has exited, and completes the deletion of a broker's pod.
func (p *pod) finish(exit error) error {
	isBroker := p.container().ReadinessProbe != nil
	if isBroker && (exit != nil || !p.terminating.Load()) {
		return fmt.Errorf("the broker exited: %v", exit)
	}
	phase := "Succeeded"
	if exit != nil {
		phase = "Failed"
	}
	if err := p.report(phase, false); err != nil {
		return err
	}
	if !isBroker {
		return nil // Kubernetes deletes a finished pod without the kubelet.
	}
	options := map[string]any{"gracePeriodSeconds": 0, "preconditions": map[string]string{"uid": p.Metadata.UID}}
	return ignoreGone(p.kubelet.request("DELETE", p.path(), options, nil))
}

// ignoreGone ignores the error for a pod that was deleted, or replaced by another with its name.
func ignoreGone(err error) error {
	if status, ok := errors.AsType[*statusError](err); ok && (status.code == http.StatusNotFound || status.code == http.StatusConflict) {
		return nil
	}
	return err
}

func (p *pod) report(phase string, ready bool) error {
	// The Job controller counts its backoff from this time, and unlike time.Now it keeps the real date under tools/later.
	var now syscall.Timeval
	if err := syscall.Gettimeofday(&now); err != nil {
		return err
	}
	condition := map[string]string{"type": "Ready", "status": "False", "lastTransitionTime": time.Unix(now.Unix()).UTC().Format(time.RFC3339)}
	if ready {
		condition["status"] = "True"
	}
	status := map[string]any{"phase": phase, "podIP": p.ip, "hostIP": p.Spec.NodeName, "conditions": []any{condition}}
	return p.kubelet.request("PATCH", p.path()+"/status", map[string]any{"status": status}, nil)
}

// probeState is what a pod's probes have found so far.
type probeState struct {
	startedUp, ready, wasReady bool
	lastLive, lastReady        time.Time
	// failReadiness makes the readiness probe fail at once, as if the node had fallen behind.
	failReadiness atomic.Bool
}

// runProbes probes more often than the pod asks for, so that a success that comes too early is seen. Failures count only
// after the pod's real thresholds.
func (p *pod) runProbes() error {
	c := p.container()
	if c.ReadinessProbe == nil || p.terminating.Load() {
		return nil
	}
	if p.startedUp = p.startedUp || p.succeeds(c.StartupProbe); !p.startedUp {
		p.lastLive = time.Now()
		return nil
	}
	if p.succeeds(c.LivenessProbe) {
		p.lastLive = time.Now()
	} else if time.Since(p.lastLive) > c.LivenessProbe.tolerance() {
		return errors.New("its liveness probe failed")
	}
	if p.succeeds(c.ReadinessProbe) {
		p.lastReady = time.Now()
	}
	ready := time.Since(p.lastReady) < c.ReadinessProbe.tolerance() && !p.failReadiness.Load()
	if ready == p.ready {
		return nil
	}
	p.kubelet.mu.Lock()
	if beforeReady := p.kubelet.beforeReady[p.Metadata.Namespace]; beforeReady != nil && !p.wasReady {
		beforeReady(p) // Under the lock, so that it cannot outlive the test that set it.
	}
	p.kubelet.mu.Unlock()
	p.ready, p.wasReady = ready, true
	return p.report("Running", ready)
}

func (r *probe) tolerance() time.Duration {
	return time.Duration(r.PeriodSeconds*r.FailureThreshold) * time.Second
}

func (p *pod) succeeds(r *probe) bool {
	_, err := p.get(r.HTTPGet.Port, r.HTTPGet.Path)
	return err == nil
}

// get requests a path from a named port of the pod.
func (p *pod) get(portName, path string) (string, error) {
	for _, port := range p.container().Ports {
		if port.Name != portName {
			continue
		}
		resp, err := p.kubelet.http.Get(fmt.Sprintf("http://%s:%d%s", p.ip, port.ContainerPort, path))
		if err != nil {
			return "", err
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		if resp.StatusCode != http.StatusOK {
			return "", &statusError{resp.StatusCode, string(body)}
		}
		return string(body), err
	}
	return "", fmt.Errorf("the pod has no port %s", portName)
}
