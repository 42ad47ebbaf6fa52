//go:build platforms

package docker

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

// The tests that follow the manual publish port 9092, so they do not run in parallel.

func TestManualRunsTheImages(t *testing.T) {
	asWritten := strings.NewReplacer("podman", "docker", "dist/", "$BARNABAS_TEST_DIST/", "make release", "#", "docker run -p", "docker run -d -p")
	for _, block := range []string{
		codeBlocks(t, "operating/install.md", "Run in a container", 1)[0], codeBlocks(t, "operating/images.md", "Use the compatible image", 2)[0],
	} {
		c := adopt(t, shell(t, asWritten.Replace(block))).awaitLog("Try in another terminal")
		shell(t, strings.Replace(find(t, c.log(), `another terminal: +(.*)`), "|", "| docker exec -i "+c.id, 1))
		roundTrip(t, "localhost:9092")
		if code := c.stop("TERM"); code != 0 {
			t.Error("exit code", code)
		}
	}
}

// createGoImage makes the Containerfile's base from Debian and this machine's Go, because no registry is in reach.
func createGoImage(t *testing.T) {
	shell(t, `id=$(docker create debian true)
		tar -c -T "$1/golang.list" | docker cp - $id:/
		docker commit -c "ENV PATH=$(go env GOROOT)/bin:/usr/bin GOCACHE=$(go env GOCACHE) GOMODCACHE=$(go env GOMODCACHE) GOPROXY=off" \
			$id "$(awk '/AS build/ { print $2 }' ../../../deploy/Containerfile)"`, os.Getenv(scratchVariable))
}

func TestManualRunsTheComposeFiles(t *testing.T) {
	createGoImage(t)
	const page, heading = "operating/install.md", "Run with Docker Compose"
	for up := range strings.Lines(codeBlocks(t, page, heading, 1)[0]) {
		file := find(t, up, `-f (\S+)`)
		t.Run(file, func(t *testing.T) {
			compose := "docker compose -f ../../../" + file
			defer shell(t, compose+" down -v -t 0")
			shell(t, "cd ../../..; "+up)
			roundTrip(t, "localhost:9092")
			for i, id := range strings.Fields(shell(t, compose+" ps -q")) {
				shell(t, `docker exec $1 barnabas topic create $2; echo hello | docker exec -i $1 barnabas produce $2`, id, fmt.Sprint("topic-", i))
				docker(t, "exec", id, "barnabas", "doctor")
			}
			if strings.Contains(file, "cluster") {
				wantText(t, shell(t, "cd ../../..; "+find(t, section(t, page, heading), "in a node: `(.*)`")), "3 nodes")
			}
		})
	}
}

// Compose passes the volume that an image declares on to the service's next container.
func TestRecreatedServiceKeepsDataWithoutANamedVolume(t *testing.T) {
	t.Parallel()
	forBothImages(t, func(t *testing.T, image string) {
		shell(t, `cd "$1"; export COMPOSE_PROJECT_NAME=recreated; trap 'docker compose down -v' EXIT
			echo "services: {kafka: {image: '$2', healthcheck: {test: [CMD, barnabas, node, ready], interval: 1s, retries: 100}}}" >compose.yaml
			docker compose up --wait
			docker compose exec kafka barnabas topic create kept
			docker compose up --wait --force-recreate
			docker compose exec kafka barnabas topic describe kept`, t.TempDir(), image)
	})
}
