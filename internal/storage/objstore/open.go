package objstore

import (
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"strings"

	"github.com/barnabas-log/barnabas/internal/vfs"
)

// Credentials say how to authenticate to S3. The first of these sources that has a key applies: the fields below, the
// variables AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, AWS's shared credentials file, and the instance role.
type Credentials struct {
	AccessKeyID, SecretAccessKey string
	// InstanceRole allows requests to the cloud's metadata and token services.
	InstanceRole bool
}

// Open returns the store at a URL, without contacting it. The URL is one of:
//
//	s3://BUCKET[/PREFIX][?endpoint=URL][&region=NAME]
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
