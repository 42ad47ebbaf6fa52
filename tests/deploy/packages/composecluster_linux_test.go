//go:build integration

package packages

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/barnabas-log/barnabas/tests/harness/node"
	"github.com/barnabas-log/barnabas/tests/harness/process"
)

// composeProject is a compose file as Docker Compose resolves it.
type composeProject struct {
	Services map[string]struct {
		Build       *struct{ Context, Dockerfile string }
		Command     []string
		Environment map[string]string
		Healthcheck struct{ Test []string }
		Ports       []struct {
			HostIP    string `json:"host_ip"`
			Published string
			Target    int
		}
		Volumes []struct{ Source, Target string }
	}
	Volumes map[string]struct{ Name string }
}

func resolveCompose(t *testing.T, file string) (project composeProject) {
	t.Helper()
	cmd := exec.Command(node.Tool(t, "docker-compose"), "-f", filepath.Join("../../..", file), "config", "--format", "json")
	cmd.Env, cmd.Stderr = []string{"HOME=" + t.TempDir()}, t.Output()
	out, err := cmd.Output()
	must(t, err)
	must(t, json.Unmarshal(out, &project))
	return project
}

// Users have data under these volume names, so the names must not change.
func TestComposeFilesKeepTheirVolumesAndBuildTheImage(t *testing.T) {
	root, err := filepath.Abs("../../..")
	must(t, err)
	for file, want := range map[string][]string{
		"deploy/compose.yaml":         {"deploy_data:/data"},
		"docs/operating/compose.yaml": {"operating_data:/data"},
		"deploy/compose-cluster.yaml": {"barnabas-cluster_data-1:/data", "barnabas-cluster_data-2:/data", "barnabas-cluster_data-3:/data"},
	} {
		project := resolveCompose(t, file)
		var volumes, builds []string
		for _, s := range project.Services {
			for _, v := range s.Volumes {
				volumes = append(volumes, project.Volumes[v.Source].Name+":"+v.Target)
			}
			if s.Build != nil {
				builds = append(builds, s.Build.Context, s.Build.Dockerfile)
			}
		}
		if slices.Sort(volumes); !slices.Equal(volumes, want) || !slices.Equal(builds, []string{root, "deploy/Containerfile"}) {
			t.Errorf("%s has the volumes %q and builds %q", file, volumes, builds)
		}
	}
}

// Each service gets its own address in the test's network namespace, in place of a container.
func TestComposeClusterBootstraps(t *testing.T) {
	if !node.OwnNetwork(t) {
		return
	}
	project := resolveCompose(t, "deploy/compose-cluster.yaml")
	addresses := map[string]string{"barnabas-1": "10.0.0.1", "barnabas-2": "10.0.0.2", "barnabas-3": "10.0.0.3"}
	entries := ""
	for name, ip := range addresses {
		node.AddLoopbackAddresses(t, ip)
		entries += ip + " " + name + "\n"
	}
	node.ReplaceFile(t, "/etc/hosts", entries)
	command := func(service string, args []string) *exec.Cmd {
		relocate := strings.NewReplacer("0.0.0.0", addresses[service], "127.0.0.1", addresses[service], "/data", t.TempDir())
		cmd := exec.Command(node.Binary(t))
		for _, arg := range args {
			cmd.Args = append(cmd.Args, relocate.Replace(arg))
		}
		for name, value := range project.Services[service].Environment {
			cmd.Env = append(cmd.Env, name+"="+relocate.Replace(value))
		}
		cmd.Stderr = t.Output()
		return cmd
	}

	if command("barnabas-1", project.Services["barnabas-1"].Healthcheck.Test[2:]).Run() == nil {
		t.Error("the health check succeeds without a broker")
	}
	var brokers []*process.Process
	for name, s := range project.Services {
		brokers = append(brokers, start(t, command(name, s.Command)))
	}
	for _, broker := range brokers {
		awaitReady(t, broker)
	}
	must(t, command("barnabas-1", []string{"cluster", "status", "--wait", "1m", "--brokers", "barnabas-1:19092"}).Run())
	must(t, command("barnabas-2", []string{"topic", "create", "letters", "--replicas", "3"}).Run())

	for name, s := range project.Services {
		must(t, command(name, s.Healthcheck.Test[2:]).Run())
		port := s.Ports[0]
		client, err := kgo.NewClient(kgo.SeedBrokers(fmt.Sprintf("%s:%d", addresses[name], port.Target)))
		must(t, err)
		metadata, err := kadm.NewClient(client).BrokerMetadata(t.Context())
		client.Close()
		must(t, err)
		advertisesPublishedPort := func(b kadm.BrokerDetail) bool {
			return fmt.Sprintf("barnabas-%d %s:%d", b.NodeID, b.Host, b.Port) == name+" localhost:"+port.Published
		}
		if port.HostIP != "127.0.0.1" || !slices.ContainsFunc(metadata.Brokers, advertisesPublishedPort) {
			t.Errorf("%s publishes %+v, and the host's clients are given %+v", name, port, metadata.Brokers)
		}
	}
}
