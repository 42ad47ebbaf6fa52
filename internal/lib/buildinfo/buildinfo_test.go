package buildinfo

import (
	"os"
	"regexp"
	"testing"
)

func TestChartAndChangelogHaveTheVersion(t *testing.T) {
	for pattern, file := range map[string]string{
		`\nversion: (\S+)`:    "deploy/helm/barnabas/Chart.yaml",
		`\nappVersion: (\S+)`: "deploy/helm/barnabas/Chart.yaml",
		`\n## (\S+)`:          "CHANGELOG.md",
	} {
		text, err := os.ReadFile("../../../" + file)
		if m := regexp.MustCompile(pattern).FindSubmatch(text); m == nil || string(m[1]) != Version {
			t.Errorf("%s has %q (%v), want %s", file, m, err, Version)
		}
	}
}
