//go:build integration

package packages

import (
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.yaml.in/yaml/v3"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// service is the broker's entry in deploy/compose.yaml.
type service struct {
	Command     []string
	Ports       []string
	Healthcheck struct{ Test []string }
}

func readCompose(t *testing.T) service {
	t.Helper()
	var file struct{ Services map[string]service }
	if err := yaml.Unmarshal([]byte(readRepoFile(t, "deploy/compose.yaml")), &file); err != nil {
		t.Fatal(err)
	}
	s, ok := file.Services["barnabas"]
	if !ok || len(s.Command) == 0 || len(s.Healthcheck.Test) < 3 {
		t.Fatalf("the compose file lacks the broker, its command or its health check: %+v", s)
	}
	return s
}

// composeCommand is what the container of the compose file runs.
func composeCommand(t *testing.T) []string {
	t.Helper()
	return append(imageCommand(t)[:1], readCompose(t).Command...)
}

// The broker advertises different addresses to the host and to other containers, and the health check fails once it has
// stopped. The test replaces the file's ports with free ones on 127.0.0.1.
func TestComposeBrokerAdvertisesReachableAddresses(t *testing.T) {
	t.Parallel()
	var ports [3]string
	for i := range ports {
		port := node.FreePort(t)
		ports[i] = strconv.Itoa(port)
	}
	host, containers := "127.0.0.1:"+ports[0], "127.0.0.1:"+ports[1]
	toLoopback := strings.NewReplacer("0.0.0.0", "127.0.0.1", ":9092", ":"+ports[0], ":19092", ":"+ports[1], ":9644", ":"+ports[2], "/data", t.TempDir())
	s := readCompose(t)
	if !slices.Equal(s.Ports, []string{"127.0.0.1:9092:9092"}) {
		t.Errorf("the published ports are %q, but the broker advertises localhost:9092", s.Ports)
	}
	var args []string
	for _, a := range s.Command {
		args = append(args, toLoopback.Replace(a))
	}
	broker := start(t, exec.Command(node.Binary(t), args...))
	awaitReady(t, broker)

	if s.Healthcheck.Test[0] != "CMD" || s.Healthcheck.Test[1] != imageCommand(t)[0] {
		t.Errorf("the health check is %q, and the image has only its binary", s.Healthcheck.Test)
	}
	healthy := func() ([]byte, error) {
		return exec.Command(node.Binary(t), append(s.Healthcheck.Test[2:], "--http", "127.0.0.1:"+ports[2])...).CombinedOutput()
	}
	if output, err := healthy(); err != nil {
		t.Errorf("not healthy: %v\n%s", err, output)
	}
	f := func(seed, want string) {
		t.Helper()
		client, err := kgo.NewClient(kgo.SeedBrokers(seed))
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		metadata, err := kadm.NewClient(client).BrokerMetadata(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if b := metadata.Brokers[0]; b.Host+":"+strconv.Itoa(int(b.Port)) != want {
			t.Errorf("clients of %s are given %s:%d, want %s", seed, b.Host, b.Port, want)
		}
	}
	f(host, "localhost:"+ports[0])
	f(containers, "barnabas:"+ports[1])

	must(t, broker.Stop(time.Minute))
	if output, err := healthy(); err == nil {
		t.Errorf("healthy without a broker:\n%s", output)
	}
}
