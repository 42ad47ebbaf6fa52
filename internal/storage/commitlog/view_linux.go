package commitlog

import (
	"fmt"
	"io"
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// sendfileMin is the size from which sendfile costs less than read and write:
// see BenchmarkView.
const sendfileMin = 32 << 10

// sendTo sends the view from the page cache if possible. If done is false, the caller must copy the rest after the
// first sent bytes. It avoids TCPConn.ReadFrom, which sends from the file's seek position, shared by all readers of
// a segment.
func (v View) sendTo(w io.Writer) (sent int64, done bool, err error) {
	if v.size < sendfileMin {
		return 0, false, nil
	}
	return v.sendFile(w)
}

func (v View) sendFile(w io.Writer) (sent int64, done bool, err error) {
	switch w.(type) {
	case *net.TCPConn, *net.UnixConn:
	default:
		return 0, false, nil // Other writers, such as TLS, must process the bytes in user space.
	}
	fd, ok := v.file.Fd()
	if !ok {
		return 0, false, nil
	}
	raw, err := w.(syscall.Conn).SyscallConn()
	if err != nil {
		return 0, true, err
	}
	off := v.pos
	end := v.pos + int64(v.size)
	var serr error
	done = true
	err = raw.Write(func(sock uintptr) bool {
		for off < end {
			n, err := unix.Sendfile(int(sock), int(fd), &off, int(end-off))
			switch {
			case err == unix.EINTR:
			case err == unix.EAGAIN:
				return false
			case err == unix.EINVAL, err == unix.ENOSYS, err == unix.EPERM: // The file system or a sandbox does not support sendfile.
				done = false
				return true
			case err != nil:
				serr = fmt.Errorf("commitlog: sendfile: %w", err)
				return true
			case n == 0:
				serr = fmt.Errorf("commitlog: sendfile at %d of %d: %w", off, end, io.ErrUnexpectedEOF)
				return true
			}
		}
		return true
	})
	if serr != nil {
		err = serr
	}
	return off - v.pos, done, err
}
