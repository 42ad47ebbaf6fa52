package clientconfig

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/inputfile"
)

// replaceFile replaces the text of a file, which may be absent, in one step. It keeps the file's mode and owner, and a symbolic link to
// it. A new file is for its owner only, because it may get passwords.
func replaceFile(file string, edit func(old []byte) ([]byte, error)) (err error) {
	if file == "" {
		return errors.New("there is no home directory: set BARNABAS_CLUSTERS to the path of the clusters file")
	}
	target, err := followLinks(file)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(target), 0o700); err != nil {
		return err
	}
	next, err := createLock(target + ".lock")
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			next.Close()
			os.Remove(next.Name())
		}
	}()

	old, err := takeOver(target, next)
	if err != nil {
		return err
	}
	text, err := edit(old)
	if err != nil {
		return err
	}
	if len(text) > int(inputfile.Settings) {
		return fmt.Errorf("%s: %w", file, inputfile.TooLargeError{Limit: inputfile.Settings})
	}
	if _, err := next.Write(text); err != nil {
		return err
	}
	if err := errors.Join(next.Sync(), next.Close()); err != nil {
		return err
	}
	return os.Rename(next.Name(), target)
}

// followLinks is like [filepath.EvalSymlinks], but the file at the end need not exist yet.
func followLinks(path string) (string, error) {
	resolved, err := filepath.EvalSymlinks(path)
	if !errors.Is(err, fs.ErrNotExist) { // That includes the error for a loop of links.
		return resolved, err
	}
	destination, err := os.Readlink(path)
	if err != nil {
		return path, nil
	}
	if filepath.IsAbs(destination) {
		return followLinks(destination)
	}
	dir, err := filepath.EvalSymlinks(filepath.Dir(path))
	if err != nil {
		return "", err
	}
	return followLinks(dir + string(filepath.Separator) + destination) // Join would resolve ".." without regard to links.
}

// lockTimeout is how long an edit waits for another one, which takes milliseconds.
const lockTimeout = 3 * time.Second

// createLock creates the file that gets the new text. Only one process can have it, so concurrent edits do not undo each other.
func createLock(path string) (*os.File, error) {
	for began := time.Now(); ; time.Sleep(10 * time.Millisecond) {
		f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		if !errors.Is(err, fs.ErrExist) {
			return f, err
		}
		if time.Since(began) > lockTimeout {
			return nil, fmt.Errorf("another command is editing the file: if none is running, remove %s", path)
		}
	}
}

// takeOver returns the text of a file, or nil if it is absent, and gives its owner and mode to the file that will replace it.
func takeOver(path string, next *os.File) ([]byte, error) {
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular():
		return nil, fmt.Errorf("%s is not a regular file", path)
	}
	// A rename needs no permission on the file, and would so override its write protection.
	writable, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return nil, err
	}
	writable.Close()

	if err := copyOwner(info, next); err != nil {
		return nil, fmt.Errorf("cannot keep the owner of %s: %w", path, err)
	}
	if err := next.Chmod(info.Mode().Perm()); err != nil {
		return nil, err
	}
	text, err := inputfile.ReadText(path, inputfile.Settings)
	return []byte(text), err
}
