package wire

import (
	"encoding/binary"
	"fmt"
)

// RequestHeader comes before every request.
type RequestHeader struct {
	Key           Key
	Version       int16
	CorrelationID int32 // The response repeats it.
	ClientID      *string
}

// flexibleHeader reports whether a request has header v2, with tagged fields, rather than v1. The result also holds
// above the highest known version, because a newer client sends such an ApiVersions request.
func flexibleHeader(key Key, version int16) (flexible, known bool) {
	api, ok := LookupAPI(key)
	return ok && api.Flexible(version), ok
}

// ReadRequestHeader reads a request header of version 1 or 2, depending on its API key and version. The client id
// has an int16 length in both. An unsupported version is not an error, because a broker must still respond to such an
// ApiVersions request. For an unknown key or a negative version, the error wraps ErrVersion and the header is partly
// filled.
func ReadRequestHeader(r *Reader) (RequestHeader, error) {
	h := RequestHeader{Key: Key(r.Int16()), Version: r.Int16(), CorrelationID: r.Int32()}
	if r.failed() {
		return h, r.Err()
	}
	flexible, known := flexibleHeader(h.Key, h.Version)
	if !known || h.Version < 0 {
		return h, fmt.Errorf("%w: key %d version %d", ErrVersion, int16(h.Key), h.Version)
	}
	h.ClientID = r.NullableText(false)
	if flexible {
		r.SkipTags()
	}
	return h, r.Err()
}

// AppendRequestHeader appends h, version 1 or 2 as its key and version demand.
// The client id must not be longer than 32767 bytes.
func AppendRequestHeader(dst []byte, h RequestHeader) []byte {
	dst = AppendInt16(dst, int16(h.Key))
	dst = AppendInt16(dst, h.Version)
	dst = AppendInt32(dst, h.CorrelationID)
	dst = AppendNullableString(dst, h.ClientID)
	if flexible, _ := flexibleHeader(h.Key, h.Version); flexible {
		dst = AppendNoTags(dst)
	}
	return dst
}

// responseTags reports whether a response has header v1, with tagged fields, rather than v0. ApiVersions always
// uses v0, because the client does not know the broker's versions yet (KIP-511).
func responseTags(key Key, version int16) bool {
	flexible, _ := flexibleHeader(key, version)
	return flexible && key != ApiVersionsKey
}

// AppendResponseHeader appends the response header for an API key and version.
func AppendResponseHeader(dst []byte, key Key, version int16, correlationID int32) []byte {
	dst = AppendInt32(dst, correlationID)
	if responseTags(key, version) {
		dst = AppendNoTags(dst)
	}
	return dst
}

// ReadResponseHeader reads the response header for an API key and version, and returns its correlation id.
func ReadResponseHeader(r *Reader, key Key, version int16) (correlationID int32, err error) {
	correlationID = r.Int32()
	if responseTags(key, version) {
		r.SkipTags()
	}
	return correlationID, r.Err()
}

// FrameSizeBytes is the length of a frame's size prefix, an int32 that does not count itself.
const FrameSizeBytes = 4

// BeginFrame appends space for a frame's size. EndFrame fills it in; start is the position of that space.
func BeginFrame(dst []byte) (frame []byte, start int) {
	return append(dst, 0, 0, 0, 0), len(dst)
}

// EndFrame writes the size of the frame that BeginFrame began at start.
func EndFrame(dst []byte, start int) []byte {
	binary.BigEndian.PutUint32(dst[start:], uint32(len(dst)-start-FrameSizeBytes))
	return dst
}

// AppendFrame appends the size of payload and payload.
func AppendFrame(dst, payload []byte) []byte {
	return append(AppendInt32(dst, int32(len(payload))), payload...)
}

// AppendRequest appends a whole frame: size, header and request. The header's
// key is that of req.
func AppendRequest(dst []byte, h RequestHeader, req Request) ([]byte, error) {
	h.Key = req.Key()
	dst, start := BeginFrame(dst)
	dst, err := req.AppendTo(AppendRequestHeader(dst, h), h.Version)
	if err != nil {
		return dst, err
	}
	return EndFrame(dst, start), nil
}

// AppendResponse appends a whole frame: size, header and response, in the version of the request.
func AppendResponse(dst []byte, version int16, correlationID int32, resp Response) ([]byte, error) {
	dst, start := BeginFrame(dst)
	dst, err := resp.AppendTo(AppendResponseHeader(dst, resp.Key(), version, correlationID), version)
	if err != nil {
		return dst, err
	}
	return EndFrame(dst, start), nil
}
