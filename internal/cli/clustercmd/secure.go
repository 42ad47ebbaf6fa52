package clustercmd

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/security/clustertls"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/wire"
)

func newClusterSecureCmd(f *connect.Flags) *cobra.Command {
	var off, rotate bool
	cmd := &cobra.Command{
		Use:         "secure",
		Annotations: cmdline.Declare(cmdline.Changes),
		Short:       "Enable mutual TLS (mTLS) between nodes, without a restart",
		Long: `Enable mutual TLS (mTLS) between nodes, without a restart or a configuration change. The cluster creates a certificate authority,
and each node gets a certificate that is renewed automatically.

All nodes must be up. Each confirms that it accepts both plaintext and TLS, then that it connects with TLS, then that it rejects
plaintext from nodes. If the command is interrupted, the cluster stays available; run it again. A dedicated inter-broker listener
accepts only nodes afterwards. Other listeners do not change.

A new node needs the setting cluster.key: see "barnabas cluster key".

--rotate replaces the key, and traffic stays encrypted throughout. Every registered node receives the new key, so first check in
"barnabas cluster status" that all are yours. When the command succeeds, the old key is rejected and its connections are closed.
If cluster.key is in your configuration, update it afterwards; the nodes need no restart.`,
		Example: "  barnabas cluster secure\n  barnabas cluster secure --rotate\n  barnabas cluster secure --off",
		Args:    cmdline.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if rotate {
				return rotateKey(cmd, f)
			}
			return secure(cmd, f, !off)
		},
	}
	cmd.Flags().BoolVar(&off, "off", false, "return to plaintext connections and delete the key")
	cmd.Flags().BoolVar(&rotate, "rotate", false, "replace the key of a secured cluster")
	cmd.MarkFlagsMutuallyExclusive("off", "rotate")
	return cmd
}

func secure(cmd *cobra.Command, f *connect.Flags, on bool) error {
	change, to, text := (*admin.Client).Downgrade, clustertls.Plain, "all nodes now connect without TLS, and have deleted the key\n"
	if on {
		change, to, text = (*admin.Client).Upgrade, clustertls.RejectPlain, "all nodes now connect with mutual TLS, and reject plaintext from nodes\nnew nodes need the key: barnabas cluster key\n"
	}
	err := f.Call(cmd.Context(), connect.RetryAll, func(ctx context.Context, a *admin.Client) error {
		return change(a, ctx, map[string]int16{clustertls.Feature: int16(to)})
	})
	if errors.Is(err, wire.InvalidUpdateVersion) {
		return errors.New("the controller does not support cluster secure: it runs an older release, or Kafka")
	}
	if err != nil {
		return err
	}
	return f.Printf(cmd, map[string]string{"secure": to.String()}, "%s", text)
}

func rotateKey(cmd *cobra.Command, f *connect.Flags) error {
	// The first request ends an interrupted rotation. Its key may have leaked since, so a whole rotation follows.
	for _, phase := range []clustertls.Phase{clustertls.OneKey, clustertls.DialNewKey, clustertls.OneKey} {
		if err := f.Call(cmd.Context(), connect.RetryAll, func(ctx context.Context, a *admin.Client) error { return enterPhase(ctx, a, phase) }); err != nil {
			return err
		}
	}
	return f.Printf(cmd, map[string]any{"secure": clustertls.RejectPlain.String(), "rotated": true},
		"all nodes now use a new key, reject the old one, and have closed its connections\n"+
			"new nodes, and cluster.key wherever it is set, need the new key: barnabas cluster key\n")
}

func enterPhase(ctx context.Context, a *admin.Client, phase clustertls.Phase) error {
	err := a.Upgrade(ctx, map[string]int16{clustertls.RotationFeature: int16(phase)})
	if !errors.Is(err, wire.InvalidUpdateVersion) {
		return err
	}
	name := "the controller"
	if quorum, err := a.Quorum(ctx); err == nil {
		name = fmt.Sprintf("the controller, node %d,", quorum.Leader)
	}
	return fmt.Errorf("%s runs Kafka or a release that cannot rotate the key: upgrade all nodes", name)
}

func newClusterKeyCmd(f *connect.Flags) *cobra.Command {
	var dirs string
	cmd := &cobra.Command{
		Use:         "key",
		Annotations: cmdline.Declare(cmdline.Changes, cmdline.NoCluster),
		Short:       "Print the key that a node needs to join a secured cluster",
		Long: `Print the key that a node needs to join a secured cluster. The key is read from the data directory of a node, which may be
running; it cannot be requested over the network.

Pass it to the new node's first start as cluster.key or BARNABAS_CLUSTER_KEY. Keep it secret: it grants full access to the cluster.`,
		Example: "  barnabas cluster key --data-dir /var/lib/barnabas",
		Args:    cmdline.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			dir, _, _ := strings.Cut(dirs, ",")
			s, err := clustertls.Read(vfs.OS{}, dir)
			if err != nil {
				return err
			}
			if s.Step < clustertls.DialTLS { // Before this step the key may still change.
				return fmt.Errorf("%s has no cluster key: run barnabas cluster secure first, and name the directory that holds a node's metadata log", dir)
			}
			key := base64.StdEncoding.EncodeToString(s.Key)
			return f.Printf(cmd, map[string]string{"key": key}, "%s\n", key)
		},
	}
	cmd.Flags().StringVar(&dirs, "data-dir", config.DefaultDataDir, "the node's data directories, comma-separated, the one with the metadata log first")
	return cmd
}
