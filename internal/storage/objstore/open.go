package objstore

import (
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"strings"

	"github.com/barnabas-log/barnabas/internal/vfs"
)

// Open returns the store at a URL, without contacting it. The URL is one of:
//
//	s3://BUCKET[/PREFIX][?endpoint=URL][&region=NAME][&sse=aws:kms|AES256][&sse-kms-key-id=KEY][&storage-class=CLASS]
//	file:///DIRECTORY
//
// Errors do not quote the URL, in case it holds a secret.
func Open(rawURL string, c Credentials) (Store, error) {
	u, err := url.Parse(rawURL)
	switch {
	case err != nil:
		return nil, errors.New("objstore: malformed URL: use s3://BUCKET/PREFIX or file:///DIRECTORY")
	case u.User != nil:
		return nil, errors.New("objstore: the URL must not contain credentials")
	case u.Scheme == "s3":
		return openS3(u, c)
	case u.Scheme != "file":
		return nil, fmt.Errorf("objstore: unsupported URL scheme %q: use s3://BUCKET/PREFIX or file:///DIRECTORY", u.Scheme)
	}
	root := filepath.FromSlash(u.Path)
	if drive := strings.TrimPrefix(root, string(filepath.Separator)); filepath.VolumeName(drive) != "" {
		root = drive // The path of file:///C:/archive starts with a slash.
	}
	if u.Host != "" || u.RawQuery != "" || u.Fragment != "" || !filepath.IsAbs(root) {
		return nil, errors.New("objstore: a file URL needs an absolute path and nothing else, such as file:///mnt/archive")
	}
	return NewDirectory(vfs.OS{}, root), nil
}
