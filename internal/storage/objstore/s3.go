package objstore

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

// s3 is a prefix of an S3 bucket.
type s3 struct {
	client *minio.Core
	bucket string
	prefix string // Empty, or ends with a slash.
}

func openS3(u *url.URL, c Credentials) (Store, error) {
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
	endpoint, region, err := parseS3Query(u.RawQuery)
	if err != nil {
		return nil, err
	}
	secure := endpoint.Scheme == "https"
	transport, err := minio.DefaultTransport(secure)
	if err != nil {
		return nil, fmt.Errorf("objstore: %w", err)
	}
	s.client, err = minio.NewCore(endpoint.Host, &minio.Options{
		Creds: credentials.NewChainCredentials(c.providers()), Secure: secure, Transport: transport, Region: region, MaxRetries: 1,
	})
	if err != nil {
		return nil, fmt.Errorf("objstore: invalid endpoint: %w", err)
	}
	return s, nil
}

func parseS3Query(raw string) (endpoint *url.URL, region string, err error) {
	query, err := url.ParseQuery(raw)
	if err != nil {
		return nil, "", errors.New("objstore: malformed URL parameters")
	}
	for name := range query {
		if name != "endpoint" && name != "region" {
			return nil, "", fmt.Errorf("objstore: unknown URL parameter %q: only endpoint and region are supported", name)
		}
	}
	endpoint, err = url.Parse(cmp.Or(query.Get("endpoint"), "https://s3.amazonaws.com"))
	if err != nil || endpoint.Scheme != "http" && endpoint.Scheme != "https" || endpoint.Host == "" || endpoint.User != nil || strings.Trim(endpoint.Path, "/") != "" {
		return nil, "", errors.New("objstore: the endpoint must be https://HOST[:PORT] or http://HOST[:PORT]")
	}
	return endpoint, cmp.Or(query.Get("region"), os.Getenv("AWS_REGION")), nil
}

func (c Credentials) providers() []credentials.Provider {
	if c.AccessKeyID != "" {
		return []credentials.Provider{&credentials.Static{Value: credentials.Value{
			AccessKeyID: c.AccessKeyID, SecretAccessKey: c.SecretAccessKey, SignerType: credentials.SignatureV4,
		}}}
	}
	list := []credentials.Provider{&credentials.EnvAWS{}, &credentials.FileAWSCredentials{}}
	if c.InstanceRole {
		list = append(list, &credentials.IAM{})
	}
	return list
}

// Put sends one request. A segment is at most 2 GiB and S3 accepts 5 GiB, so there are no multipart uploads, which
// would be billed and invisible if they were abandoned.
func (s *s3) Put(ctx context.Context, key string, body Body) error {
	sum := base64.StdEncoding.EncodeToString(body.MD5[:])
	// The signature covers the MD5, so a second hash of the content would add nothing.
	options := minio.PutObjectOptions{DisableContentSha256: true}
	_, err := s.client.PutObject(ctx, s.bucket, s.prefix+key, body.Reader(), body.Size, sum, "", options)
	return s3Error("put", key, err)
}

func (s *s3) Get(ctx context.Context, key string, offset, limit int64) ([]byte, error) {
	var options minio.GetObjectOptions
	if err := options.SetRange(offset, offset+max(limit, 1)-1); err != nil {
		return nil, s3Error("get", key, err)
	}
	body, info, _, err := s.client.GetObject(ctx, s.bucket, s.prefix+key, options)
	if minio.ToErrorResponse(err).StatusCode == http.StatusRequestedRangeNotSatisfiable {
		return nil, nil
	}
	if err != nil {
		return nil, s3Error("get", key, err)
	}
	defer body.Close()
	var b []byte
	if info.Size < 0 { // A proxy has removed Content-Length.
		b, err = io.ReadAll(io.LimitReader(body, limit))
	} else {
		b = make([]byte, min(info.Size, limit))
		_, err = io.ReadFull(body, b)
	}
	return b, s3Error("get", key, err)
}

func (s *s3) List(ctx context.Context, prefix, after string) ([]Object, error) {
	options := minio.ListObjectsOptions{Prefix: s.prefix + prefix, Recursive: true, MaxKeys: PageSize}
	if after != "" {
		options.StartAfter = s.prefix + after
	}
	var page []Object
	for o := range s.client.ListObjectsIter(ctx, s.bucket, options) {
		if o.Err != nil {
			return nil, s3Error("list", prefix, o.Err)
		}
		if strings.HasSuffix(o.Key, "/") { // Some servers and consoles create such objects to stand for directories.
			continue
		}
		if page = append(page, Object{strings.TrimPrefix(o.Key, s.prefix), o.Size}); len(page) == PageSize {
			break
		}
	}
	// The iterator ends silently when ctx does, and a partial listing must not pass for a complete one.
	return page, s3Error("list", prefix, ctx.Err())
}

func (s *s3) Delete(ctx context.Context, key string) error {
	err := s3Error("delete", key, s.client.RemoveObject(ctx, s.bucket, s.prefix+key, minio.RemoveObjectOptions{}))
	if errors.Is(err, ErrNotFound) {
		return nil
	}
	return err
}

func s3Error(operation, key string, err error) error {
	if err == nil {
		return nil
	}
	switch code := minio.ToErrorResponse(err).Code; code {
	case "":
	case "NoSuchKey":
		err = ErrNotFound
	case "BadDigest":
		err = ErrChecksum
	default:
		err = fmt.Errorf("%s: %w", code, err)
	}
	return fmt.Errorf("%s %q: %w", operation, key, err)
}
