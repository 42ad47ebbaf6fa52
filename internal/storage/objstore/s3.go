package objstore

import (
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

// s3 is a prefix of an S3 bucket.
type s3 struct {
	s3Options
	credentials *credentialChain
	keyCache    *credentials.Credentials
	client      *minio.Core
	bucket      string
	prefix      string // Empty, or ends with a slash.
}

func openS3(u *url.URL, c Credentials) (_ Store, err error) {
	s := &s3{bucket: u.Host}
	if err := s3utils.CheckValidBucketName(s.bucket); err != nil {
		return nil, fmt.Errorf("objstore: invalid bucket name %q: %w", s.bucket, err)
	}
	if prefix := strings.Trim(u.Path, "/"); prefix != "" {
		if prefix == "." || !fs.ValidPath(prefix) {
			return nil, fmt.Errorf("objstore: invalid prefix %q: it has an empty, . or .. element", prefix)
		}
		s.prefix = prefix + "/"
	}
	if strings.HasSuffix(s.bucket, "--x-s3") {
		return nil, errors.New("objstore: directory buckets (S3 Express One Zone) do not list in order: use a general purpose bucket")
	}
	if s.s3Options, err = parseS3Options(u.RawQuery); err != nil {
		return nil, err
	}
	s.credentials = newCredentialChain(c, !s3utils.IsAmazonEndpoint(*s.endpoint))
	s.keyCache = credentials.New(s.credentials)
	secure := s.endpoint.Scheme == "https"
	transport, err := minio.DefaultTransport(secure)
	if err != nil {
		return nil, fmt.Errorf("objstore: %w", err)
	}
	s.client, err = minio.NewCore(s.endpoint.Host, &minio.Options{
		Creds: s.keyCache, Secure: secure, Transport: s3Only{transport}, Region: s.region, MaxRetries: 1,
	})
	if err != nil {
		return nil, fmt.Errorf("objstore: invalid endpoint: %w", err)
	}
	return s, nil
}

// minClassBytes is the size for which S3's cheaper storage classes bill any smaller object.
const minClassBytes = 128 << 10

// Put sends one request. A segment is at most 2 GiB and S3 accepts 5 GiB, so there are no multipart uploads, which
// would be billed and invisible if they were abandoned.
func (s *s3) Put(ctx context.Context, key string, body Body) error {
	sum := base64.StdEncoding.EncodeToString(body.MD5[:])
	// The signature covers the MD5, so a second hash of the content would add nothing.
	options := minio.PutObjectOptions{DisableContentSha256: true, ServerSideEncryption: s.encryption}
	if body.LongLived && body.Size >= minClassBytes {
		options.StorageClass = s.storageClass
	}
	_, err := s.client.PutObject(ctx, s.bucket, s.prefix+key, body.Reader(), body.Size, sum, "", options)
	return s.wrap("put", key, err)
}

func (s *s3) Get(ctx context.Context, key string, offset, limit int64) ([]byte, error) {
	var options minio.GetObjectOptions
	if err := options.SetRange(offset, offset+max(limit, 1)-1); err != nil {
		return nil, s.wrap("get", key, err)
	}
	body, info, _, err := s.client.GetObject(ctx, s.bucket, s.prefix+key, options)
	if minio.ToErrorResponse(err).StatusCode == http.StatusRequestedRangeNotSatisfiable {
		return nil, nil
	}
	if err != nil {
		return nil, s.wrap("get", key, err)
	}
	defer body.Close()
	var b []byte
	if info.Size < 0 { // A proxy has removed Content-Length.
		b, err = io.ReadAll(io.LimitReader(body, limit))
	} else {
		b = make([]byte, min(info.Size, limit))
		_, err = io.ReadFull(body, b)
	}
	return b, s.wrap("get", key, err)
}

func (s *s3) List(ctx context.Context, prefix, after string) ([]Object, error) {
	options := minio.ListObjectsOptions{Prefix: s.prefix + prefix, Recursive: true, MaxKeys: PageSize}
	if after != "" {
		options.StartAfter = s.prefix + after
	}
	var page []Object
	for o := range s.client.ListObjectsIter(ctx, s.bucket, options) {
		if o.Err != nil {
			return nil, s.wrap("list", prefix, o.Err)
		}
		if strings.HasSuffix(o.Key, "/") { // Some servers and consoles create such objects to stand for directories.
			continue
		}
		if page = append(page, Object{strings.TrimPrefix(o.Key, s.prefix), o.Size}); len(page) == PageSize {
			break
		}
	}
	// The iterator ends silently when ctx does, and a partial listing must not pass for a complete one.
	return page, s.wrap("list", prefix, ctx.Err())
}

func (s *s3) Delete(ctx context.Context, key string) error {
	err := s.wrap("delete", key, s.client.RemoveObject(ctx, s.bucket, s.prefix+key, minio.RemoveObjectOptions{}))
	if errors.Is(err, ErrNotFound) {
		return nil
	}
	return err
}

func (s *s3) wrap(operation, key string, err error) error {
	if err == nil {
		return nil
	}
	response := minio.ToErrorResponse(err)
	switch code := response.Code; code {
	case "":
	case "NoSuchKey":
		err = ErrNotFound
	case "BadDigest":
		err = ErrChecksum
	case "ExpiredToken", "TokenRefreshRequired": // The next attempt reads the keys again, which may have been renewed.
		s.keyCache.Expire()
		return fmt.Errorf("%s %q: %s: %w", operation, key, code, err)
	default:
		err = fmt.Errorf("%s: %w", code, err)
	}
	if response.StatusCode == http.StatusForbidden && s.credentials.isAnonymous.Load() {
		err = fmt.Errorf("%w (the request was unsigned, because %w)", err, errNoCredentials)
	}
	if isRejection(response) || errors.As(err, new(*tls.CertificateVerificationError)) {
		err = permanent{err}
	}
	return fmt.Errorf("%s %q: %w", operation, key, err)
}

// isRejection reports whether the server would fail the same request again.
func isRejection(r minio.ErrorResponse) bool {
	switch r.StatusCode {
	case http.StatusRequestTimeout, http.StatusConflict, http.StatusTooManyRequests:
		return false
	case http.StatusBadRequest: // S3 also uses this status for a broken transfer, and KMS for its quota.
		return r.Code != "RequestTimeout" && r.Code != "BadDigest" && !strings.Contains(r.Code, "Throttl")
	}
	return r.StatusCode >= 300 && r.StatusCode < 500 || r.StatusCode == http.StatusNotImplemented
}
