package salvage

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/replication/transport"
)

// S3 is a Target that stores each version as an object, with its headers, user metadata and tags. It
// uploads with the transport of replication, which knows how stores differ.
type S3 struct {
	Client *minio.Client // supplies the endpoint, region, credentials and connections
	Bucket string
	Prefix string // empty, or ends in a slash

	direct *transport.Direct // set by connect
}

func (s *S3) connect(ctx context.Context) error {
	keys, err := s.Client.GetCreds()
	if err != nil {
		return err
	}
	region, _ := s.Client.GetBucketLocation(ctx, s.Bucket) // If it is empty, the probe looks it up.
	endpoint := s.Client.EndpointURL()
	client, err := remote.NewClient(remote.Config{URL: endpoint.Scheme + "://" + endpoint.Host, Region: region,
		Credentials: auth.Credentials{AccessKeyID: keys.AccessKeyID, Secret: keys.SecretAccessKey, SessionToken: keys.SessionToken}})
	if err != nil {
		return err
	}
	client.HTTP, client.AssumeUnversioned = s.Client.CredContext().Client, true
	s.direct, err = transport.OpenDirect(ctx, client, s.Bucket)
	return err
}

// accepts rejects dot segments, because a proxy or a store might resolve them and leave the prefix.
func (s *S3) accepts(name string) bool {
	return len(s.Prefix+name) <= object.MaxKeyLen &&
		!slices.ContainsFunc(strings.Split(name, "/"), func(segment string) bool { return segment == "." || segment == ".." })
}

// badNameCodes matches the error codes with which stores reject keys such as a//b, or a/b beside a.
var badNameCodes = regexp.MustCompile(`ObjectName|KeyTooLong|AsDirectory|ParentIsObject`)

// targetError converts an error of the transport to those of the Target interface.
func targetError(err error) error {
	switch r, ok := errors.AsType[*transport.Rejection](err); {
	case !ok:
		return err
	case r.Status == http.StatusPreconditionFailed:
		return fs.ErrExist
	case r.Status == http.StatusBadRequest && r.Code == "", badNameCodes.MatchString(r.Code): // HEAD returns no code.
		return errBadName
	}
	return &rejectedError{err.Error()}
}

func (s *S3) open(ctx context.Context, name string, l *Line) (io.ReadCloser, bool, error) {
	switch v, err := s.direct.Current(ctx, s.Prefix+name); {
	case err != nil:
		return nil, false, targetError(err)
	case v == nil || v.DeleteMarker:
		return nil, false, fs.ErrNotExist
	case v.Size != l.Size:
		return nil, false, errBadName
	case v.ETag == l.ETag:
		return http.NoBody, true, nil
	default:
		content, err := s.direct.Open(ctx, v)
		return remoteContent{content}, false, err
	}
}

// remoteContent adapts a remote object to io.ReadCloser.
type remoteContent struct{ *remote.Object }

func (c remoteContent) Close() error {
	c.Object.Close()
	return nil
}

func (s *S3) create(ctx context.Context, name string, l *Line, write writeFunc) error {
	var unreadable *sourceError
	info := object.Info{Key: s.Prefix + name, Size: l.Size, Headers: fieldList(l.Headers), Meta: fieldList(l.Metadata), Tags: fieldList(l.Tags)}
	dropped, err := s.direct.Create(ctx, info, func(ctx context.Context, w io.Writer, off, n int64) error {
		err := write(ctx, w, off, n)
		if ctx.Err() == nil { // Otherwise the request has ended first.
			errors.As(err, &unreadable)
		}
		return err
	})
	if err != nil && unreadable != nil {
		return unreadable
	}
	l.TagsDropped = dropped
	return targetError(err)
}

func fieldList(m map[string]string) (list []metadata.Field) {
	for _, name := range slices.Sorted(maps.Keys(m)) {
		list = append(list, metadata.Field{Name: name, Value: m[name]})
	}
	return list
}
