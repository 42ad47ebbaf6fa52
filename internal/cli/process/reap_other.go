//go:build !linux

package process

import "context"

// ReapOrphans does nothing, because only Linux runs the images.
func ReapOrphans(context.Context) {}
