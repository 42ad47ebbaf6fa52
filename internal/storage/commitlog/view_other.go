//go:build !linux

package commitlog

import "io"

func (v View) sendTo(w io.Writer) (sent int64, done bool, err error) { return v.sendFile(w) }

// sendFile sends nothing. Sendfile is used only on systems where it has been benchmarked.
func (v View) sendFile(io.Writer) (sent int64, done bool, err error) { return 0, false, nil }
