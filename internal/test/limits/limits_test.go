package limits

import (
	"fmt"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas"
	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/test/iocount"
	"github.com/barnabas-log/barnabas/internal/test/slowtest"
	"github.com/barnabas-log/barnabas/internal/test/testnode"
	"github.com/barnabas-log/barnabas/internal/web/nodeconsole"
)

// The multiples count all that is allocated, including garbage. A list that grows by appending allocates five times its final size,
// so the peak is far lower.
const (
	// ordinary applies unless an entry states another multiple.
	ordinary = 24
	// baseline is for what any request or command costs, and for the node's background work meanwhile.
	baseline = 16 << 20
)

// The node's outer limits are below their defaults, which makes the test cheaper, but not its multiples.
const (
	maxBodyBytes  = 1 << 20
	maxFrameBytes = 48 << 20
)

const timeout = time.Minute

func TestEveryInputHasALimit(t *testing.T) {
	//test:norace
	slowtest.SkipIfShort(t)
	t.Run("tunnels", walkTunnels)
	t.Run("messages between nodes", walkMessages)
	t.Run("HTTP routes", walkRoutes)
	t.Run("files", walkFiles)
}

// shape is an input that repeats one element. A # in the element becomes a number, for elements that must differ.
type shape struct{ prefix, element, suffix string }

// fill returns the longest input of at most size bytes.
func (s shape) fill(size int) []byte {
	text := append(make([]byte, 0, size), s.prefix...)
	room := size - len(s.suffix)
	before, after, isNumbered := strings.Cut(s.element, "#")
	if !isNumbered {
		return append(append(text, strings.Repeat(s.element, (room-len(text))/len(s.element))...), s.suffix...)
	}
	for i := int64(0); len(text)+len(s.element)+8 <= room; i++ {
		text = append(strconv.AppendInt(append(text, before...), i, 10), after...)
	}
	return append(text, s.suffix...)
}

func (s shape) String() string { return fmt.Sprintf("%.60s%s…%.20s", s.prefix, s.element, s.suffix) }

// listAt returns the shapes of JSON whose list at the @ has the cheapest elements.
func listAt(template string, elements ...string) (shapes []shape) {
	before, after, _ := strings.Cut(template, "@")
	for _, element := range elements {
		shapes = append(shapes, shape{before + "[", element + ",", element + "]" + after})
	}
	return shapes
}

// structsAt is listAt for a list of structs. The decoder also allocates a struct for a number.
func structsAt(template string) []shape { return listAt(template, "{}", "0") }

// check measures inputs up to a limit. The largest one is often rejected by a further check, which a smaller one just passes.
// prepare gets an input, and returns the function that submits it.
func check(t *testing.T, name string, s shape, limit, multiple int, prepare func(input []byte) func()) {
	t.Helper()
	var most int64
	for size := limit; size >= max(limit/64, min(limit, 16<<10)); size /= 4 {
		used := allocatedBy(prepare(s.fill(size)))
		if most = max(most, used); used > baseline+int64(multiple)*int64(limit) {
			t.Errorf("%s: %d bytes of %q take %d MiB, more than %d times the limit of %d bytes", name, size, s, used>>20, multiple, limit)
			return
		}
	}
	t.Logf("%s: %q takes up to %.1f times the limit", name, s, float64(most)/float64(limit))
}

// allocatedBy counts the whole process, so nothing in this package runs in parallel.
func allocatedBy(do func()) int64 { return new(iocount.Counter).Measure(do).AllocatedBytes }

type node struct{ *testnode.Node }

// startNode returns a node with a client listener, a controller listener, and the topics "t" and "written".
func startNode(t *testing.T, settings ...string) node {
	t.Helper()
	settings = append([]string{
		"listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0", "controller.listener.names=CONTROLLER",
		fmt.Sprint("http.api.max.body.bytes=", maxBodyBytes), fmt.Sprint("socket.request.max.bytes=", maxFrameBytes),
	}, settings...)
	n := node{testnode.Start(t, testnode.Options{Settings: settings, NewFrontend: nodeconsole.NewFrontend})}
	client, err := barnabas.Dial(t.Context(), n.address(clientListener))
	must(t, err)
	defer client.Close()
	must(t, client.Admin().CreateTopics(t.Context(), admin.NewTopic{Name: "t", Partitions: 1}, admin.NewTopic{Name: "written", Partitions: 1}))
	return n
}

const (
	clientListener = iota
	controllerListener
)

func (n node) address(listener int) string { return n.Bound()[listener].Addr.String() }

func dial(t *testing.T, address string) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", address)
	must(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
