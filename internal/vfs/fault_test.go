package vfs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"syscall"
	"testing"
)

func TestClassify(t *testing.T) {
	unreadable, lost, full := pathError(opRead, "f", syscall.EIO), pathError("fdatasync", "f", syscall.EIO), pathError("write", "f", syscall.ENOSPC)
	for _, tc := range []struct {
		err  error
		want Fault
	}{
		{nil, Inconclusive},
		{pathError("open", "f", fs.ErrNotExist), Inconclusive},
		{fmt.Errorf("fetch: %w", unreadable), DamagedRange},
		{pathError(opRead, "f", syscall.EBADMSG), DamagedRange},
		{pathError(opRead, "f", syscall.ESTALE), FailedDisk},
		{pathError("readdirent", "d", syscall.EIO), FailedDisk},
		{&os.LinkError{Op: "rename", Err: syscall.EROFS}, FailedDisk},
		{pathError("open", "f", syscall.EMFILE), Transient},
		{pathError("write", "f", syscall.EDQUOT), Full},
		{ErrWriteback, FailedDisk},
		{errors.Join(unreadable, lost), FailedDisk},
		{errors.Join(full, lost), FailedDisk},
	} {
		if got := Classify(tc.err); got != tc.want {
			t.Errorf("%v: got %d, want %d", tc.err, got, tc.want)
		}
	}
}
