package main

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/security/clustertls"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/wire"
)

func newClusterSecureCmd(f *clientFlags) *cobra.Command {
	var off bool
	cmd := &cobra.Command{
		Use:   "secure",
		Short: "Have nodes meet by mutual TLS, while they run",
		Long: `Have nodes meet by mutual TLS, while they run and without a setting. The cluster makes a certificate authority, and each node has a certificate that renews itself.

All nodes have to be up: each confirms that it accepts both, then that it dials TLS, then that it refuses plain nodes. If that is cut short the cluster works on; run it again.
If nodes meet by a listener of their own, that one serves nobody else from then on. All others stay as they are.

A new node needs the setting cluster.key: see "barnabas cluster key". For another key, go back with --off and secure the cluster again.`,
		Example: "  barnabas cluster secure\n  barnabas cluster secure --off",
		Args:    args(cobra.NoArgs),
		RunE:    func(cmd *cobra.Command, _ []string) error { return f.secure(cmd, !off) },
	}
	cmd.Flags().BoolVar(&off, "off", false, "go back to plain connections, and forget the key")
	return cmd
}

func (f *clientFlags) secure(cmd *cobra.Command, on bool) error {
	change, to, text := (*admin.Client).Downgrade, clustertls.Plain, "all nodes meet without TLS, and have forgotten the key\n"
	if on {
		change, to, text = (*admin.Client).Upgrade, clustertls.RefusePlain, "all nodes meet by mutual TLS, and refuse others\nnew nodes need the key: barnabas cluster key\n"
	}
	err := f.with(cmd.Context(), func(ctx context.Context, m *cluster.Map) error {
		return change(admin.New(m), ctx, map[string]int16{clustertls.Feature: int16(to)})
	})
	if errors.Is(err, wire.InvalidUpdateVersion) {
		return errors.New("the controller does not know how to secure a cluster: it is of an older release, or Kafka")
	}
	if err != nil {
		return err
	}
	return f.print(cmd.OutOrStdout(), map[string]string{"secure": to.String()}, func(out io.Writer) error {
		_, err := io.WriteString(out, text)
		return err
	})
}

// isSecured reports whether the node of a directory refuses others without the key.
func isSecured(dir string) bool {
	s, err := clustertls.Read(vfs.OS{}, dir)
	return err == nil && s.Step == clustertls.RefusePlain
}

func newClusterKeyCmd(f *clientFlags) *cobra.Command {
	var dirs string
	cmd := &cobra.Command{
		Use:   "key",
		Short: "Print the key with which a node joins a secured cluster",
		Long: `Print the key with which a node joins a secured cluster. It is read from the data directory of a node, which may run: no request gives it away.

The new node wants it as cluster.key, or in BARNABAS_CLUSTER_KEY, for its first start. Whoever has it can read and change everything.`,
		Example: "  barnabas cluster key --data-dir /var/lib/barnabas",
		Args:    args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			dir, _, _ := strings.Cut(dirs, ",")
			s, err := clustertls.Read(vfs.OS{}, dir)
			if err != nil {
				return err
			}
			if s.Step < clustertls.DialTLS { // Until then it may become another one.
				return fmt.Errorf("%s has no key: name the directory with a node's metadata, after barnabas cluster secure", dir)
			}
			key := base64.StdEncoding.EncodeToString(s.Key)
			return f.print(cmd.OutOrStdout(), map[string]string{"key": key}, func(out io.Writer) error {
				_, err := fmt.Fprintln(out, key)
				return err
			})
		},
	}
	cmd.Flags().StringVar(&dirs, "data-dir", config.DefaultDataDir, "the node's data directory, or several with commas, that of the metadata first")
	return cmd
}
