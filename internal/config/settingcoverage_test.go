package config

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// Every setting documented as working names an existing test, in a file that mentions the setting.
func TestEveryKeyIsTested(t *testing.T) {
	known, tests := map[string]bool{}, testOf()
	for _, k := range slices.Concat(TopicKeys(), BrokerKeys(), groupTable().keys, clientMetricsTable().keys) {
		known[k.Name] = true
		test := tests[k.Name]
		works := k.Status == Works || k.Status == Partial
		switch {
		case !works && test != "":
			continue // A group setting and the broker setting of the same name may have different statuses.
		case works && test == "":
			t.Errorf("%s works, says its status, but no test is named in settingtests_test.go", k.Name)
		case works:
			checkProof(t, k, test)
		}
	}
	once := map[string]string{}
	for test, keys := range proofs() {
		for _, key := range strings.Fields(keys) {
			if !known[key] {
				t.Errorf("%s proves %s, which is no key", test, key)
			}
			if once[key] != "" {
				t.Errorf("%s is proved by %s and %s: name one", key, once[key], test)
			}
			once[key] = test
		}
	}
}

func checkProof(t *testing.T, k Key, test string) {
	t.Helper()
	i := strings.LastIndexByte(test, '.')
	if i < 0 {
		t.Fatalf("%s: %q is no package.TestName", k.Name, test)
	}
	dir := filepath.Join("..", test[:i])
	if _, err := os.Stat(dir); err != nil {
		dir = filepath.Join("..", "..", test[:i])
	}
	files, err := filepath.Glob(filepath.Join(dir, "*_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		b, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(string(b), "\nfunc "+test[i+1:]+"(t *testing.T) {") {
			continue
		}
		if !strings.Contains(string(b), k.Name) {
			t.Errorf("%s: %s is in %s, which does not name the key", k.Name, test, file)
		}
		return
	}
	t.Errorf("%s: there is no test %s", k.Name, test)
}
