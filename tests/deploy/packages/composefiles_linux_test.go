//go:build integration

package packages

import (
	"encoding/json"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// composeProject is a compose file as Docker Compose resolves it.
type composeProject struct {
	Services map[string]struct {
		Build   *struct{ Context, Dockerfile string }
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
