//go:build platforms

package testpackages

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// randomLibrary defines a library that Go's runtime needs and Debian 12's Wine lacks. It forwards to the older function.
const randomLibrary = "LIBRARY bcryptprimitives.dll\nEXPORTS\nProcessPrng = advapi32.SystemFunction036\n"

func TestWindowsUnderWine(t *testing.T) {
	node.Tool(t, "wine")
	out := t.TempDir()
	p := &project{t: t, dir: top, env: append(os.Environ(), "OUT="+out, "WINEPREFIX="+out+"/wine", "WINEDEBUG=-all")}
	p.run(`export GOOS=windows GOARCH=amd64 GOWORK=off; go build -o "$OUT" ./cmd/barnabas; go test -c -vet off -o "$OUT" ./barnabastest`)
	must(t, os.WriteFile(filepath.Join(out, "random.def"), []byte(randomLibrary), 0o600))
	p.run(`wineboot --init && wineserver --wait
		x86_64-w64-mingw32-ld --dll -e 0 -o "$WINEPREFIX/drive_c/windows/system32/bcryptprimitives.dll" "$OUT/random.def"`)
	defer p.run("wineserver --wait")

	// The tests that are left out need a real disk, Linux's way to hold a port, or a call that Go removes directories with and
	// Wine lacks.
	p.run(`cd barnabastest && wine "$OUT/barnabastest.test.exe" -test.skip 'OnDisk|PortsAreHeld|WithTLS|InADirectory'`, "PASS")

	cluster := p.command(`exec wine "$OUT/barnabas.exe" dev test -n 3`)
	input, err := cluster.StdinPipe()
	must(t, err)
	defer input.Close()
	output, err := cluster.StdoutPipe()
	must(t, err)
	must(t, cluster.Start())
	var ready struct {
		Servers string `json:"bootstrap_servers"`
		Control string `json:"control_url"`
	}
	must(t, json.NewDecoder(output).Decode(&ready))
	p.env = append(p.env, "BARNABAS_BROKERS="+ready.Servers)
	p.run(`barnabas() { wine "$OUT/barnabas.exe" "$@"; }
		echo 'hello, K.' | barnabas produce letters
		barnabas dev fault kill --leader-of letters:0 --control `+ready.Control+`
		barnabas consume letters --from-beginning -n 1`, "hello, K.")
	must(t, input.Close())
	must(t, cluster.Wait())
}
