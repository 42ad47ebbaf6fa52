package connect

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestCommandUsesOneCluster(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{
		"staging.properties": "bootstrap.servers=staging:9092", "id.properties": "client.id=audit", "empty.properties": "bootstrap.servers=",
		"clusters.yaml": `default: prod
clusters:
  prod: {brokers: [prod], registry: "http://prod", user: olga, password: castle}
  staging: {brokers: [staging]}
  login: {user: hans, password: school}`,
	} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("BARNABAS_CLUSTERS", "clusters.yaml")
	f := func(brokersVariable, clusterVariable, words, want string) {
		t.Helper()
		t.Setenv("BARNABAS_BROKERS", brokersVariable)
		t.Setenv("BARNABAS_CLUSTER", clusterVariable)
		c := &Flags{quiet: true}
		cmd := &cobra.Command{Use: "x", RunE: func(*cobra.Command, []string) error { return nil }, SilenceErrors: true, SilenceUsage: true}
		c.Add(cmd)
		cmd.SetArgs(strings.Fields(words))
		err := cmd.Execute()
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprintf("%s [%s] [%s]", c.Brokers, c.Registry, c.Resolved.User)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s, want %s", got, want)
		}
	}
	const prod, staging = "[prod:9092] [http://prod] [olga]", "[staging:9092] [] []"
	for _, words := range []string{"--cluster staging", "-X bootstrap.servers=staging", "--command-config staging.properties", "-b staging"} {
		f("prod", "", words, staging)
		f("", "prod", words, staging)
		f("prod", "prod", words, staging)
	}
	f("staging", "prod", "", staging)
	f("staging", "", "--command-config id.properties", staging)
	f("staging", "", "--cluster prod", prod)
	f("", "prod", "-b prod:9092", prod)
	f("", "", "", prod)
	f("", "login", "-b staging", "[staging:9092] [] [hans]")
	f("", "", "--cluster login -b staging", "[staging:9092] [] [hans]")
	f("", "login", "", "has no brokers")
	f("prod", "", "--cluster login", "has no brokers")
	f("prod", "", "--cluster=", "--cluster is empty")
	f("prod", "", "--command-config=", "--command-config is empty")
	f("prod", "", "--cluster prod --brokers=", "no broker address")
	f("prod", "", "-X bootstrap.servers=", "no broker address")
	f("prod", "", "--command-config empty.properties", "no broker address")
}
