package clientconfig

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/conn"
)

func TestPortableTakesNothingFromTheReceiver(t *testing.T) {
	file := filepath.Join(t.TempDir(), "jaas.conf")
	if err := os.WriteFile(file, []byte(`KafkaClient { x.PlainLoginModule required username="u" password="secret"; };`), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("KAFKA_OPTS", "-Djava.security.auth.login.config="+file)
	t.Setenv("BARNABAS_PASSWORD", "secret")
	t.Setenv("BARNABAS_TOKEN", "secret")
	setAWSEnvironment(t)
	const bearer = `"mechanism":"OAUTHBEARER"`
	for fields, want := range map[string]string{
		`"mechanism":"PLAIN"`:                    "needs a user",
		`"mechanism":"PLAIN","user":"u"`:         "no password",
		bearer:                                   "requires a token",
		bearer + `,"tokenUrl":"file:PATH"`:       "from a file",
		bearer + `,"msk":{"region":"eu-west-1"}`: "needs AWS keys",
		bearer + `,"tokenUrl":"https://issuer.invalid","assertion":{"File":"PATH","KeyFile":"PATH"}`: "no client credentials",
	} {
		var p Portable
		err := json.Unmarshal([]byte(`{"sasl":{`+strings.ReplaceAll(fields, "PATH", file)+`}}`), &p)
		if err := cmp.Or(err, p.Apply(new(conn.Options))); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", fields, err, want)
		}
	}
}
