//go:build integration

package backup

import (
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/test/seeds"
)

// copySlowly imitates cp on large logs. It copies the entries of each directory in arbitrary order and pauses before
// each file, so that the files not yet copied keep growing.
func copySlowly(t *testing.T, from, to string) {
	t.Helper()
	seed := seeds.One(t)
	r := rand.New(rand.NewPCG(seed, 0))
	retryCopy(t, to, func() error { return copyDir(from, to, r) })
}

func copyDir(from, to string, r *rand.Rand) error {
	entries, err := os.ReadDir(from)
	if err != nil {
		return err
	}
	if err := os.Mkdir(to, 0o755); err != nil {
		return err
	}
	r.Shuffle(len(entries), func(i, j int) { entries[i], entries[j] = entries[j], entries[i] })
	for _, e := range entries {
		a, b := filepath.Join(from, e.Name()), filepath.Join(to, e.Name())
		if e.IsDir() {
			err = copyDir(a, b, r)
		} else {
			time.Sleep(time.Duration(r.IntN(40)) * time.Millisecond)
			err = copyFile(a, b)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func copyFile(from, to string) (err error) {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.Create(to)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	return errors.Join(err, out.Close())
}
