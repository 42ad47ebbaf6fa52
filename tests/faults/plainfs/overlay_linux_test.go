//go:build integration

package plainfs

import (
	"context"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// Topics can be deleted and recreated on data from a container image, although overlayfs cannot rename directories
// of a lower layer.
func TestTopicsAreRecreatedOnOverlayfs(t *testing.T) {
	if !node.OwnMounts(t) {
		return
	}
	mount := func(source, dir, kind, options string) {
		t.Helper()
		if err := syscall.Mount(source, dir, kind, 0, options); err != nil {
			t.Fatalf("%s: %v", kind, err)
		}
		t.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) })
	}
	dir := t.TempDir()
	mount("tmpfs", dir, "tmpfs", "size=256m") // The upper layer cannot be on another overlay.
	for _, name := range []string{"image", "upper", "work", "container"} {
		if err := os.Mkdir(filepath.Join(dir, name), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	create := func(ctx context.Context, admin *kadm.Client) {
		t.Helper()
		if _, err := admin.CreateTopic(ctx, 1, 1, nil, "x"); err != nil {
			t.Fatal(err)
		}
	}
	with := func(data string, do func(context.Context, *node.Node, *kgo.Client, *kadm.Client)) {
		t.Helper()
		n := node.Start(t, "log.dirs="+filepath.Join(dir, data, "data"))
		c, err := kgo.NewClient(kgo.SeedBrokers(n.Addr), kgo.DefaultProduceTopic("x"))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		do(ctx, n, c, kadm.NewClient(c))
		n.Stop()
	}
	with("image", func(ctx context.Context, _ *node.Node, _ *kgo.Client, admin *kadm.Client) { create(ctx, admin) })
	mount("overlay", filepath.Join(dir, "container"), "overlay",
		"lowerdir="+filepath.Join(dir, "image")+",upperdir="+filepath.Join(dir, "upper")+",workdir="+filepath.Join(dir, "work"))
	with("container", func(ctx context.Context, n *node.Node, c *kgo.Client, admin *kadm.Client) {
		if _, err := admin.DeleteTopic(ctx, "x"); err != nil {
			t.Fatal(err)
		}
		create(ctx, admin)
		if err := c.ProduceSync(ctx, kgo.StringRecord("again")).FirstErr(); err != nil {
			t.Fatal(err)
		}
		n.Kill()
		n.Again()
		ends, err := admin.ListEndOffsets(ctx, "x")
		if end, _ := ends.Lookup("x", 0); err != nil || end.Err != nil || end.Offset != 1 {
			t.Errorf("after a kill: %v, %v", end, err)
		}
	})
}
