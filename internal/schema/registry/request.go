package registry

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/barnabas-log/barnabas/internal/web/gateway"
)

const mediaType = "application/vnd.schemaregistry.v1+json"

// request is one HTTP request.
type request struct {
	*Registry
	w      http.ResponseWriter
	http   *http.Request
	caller *gateway.Caller
	params url.Values
	body   []byte
	// context is the schema context at the start of the URL path. subject is the qualified subject in the path, or the
	// context if the path has no subject.
	context, subject string
}

// handler returns the value to send as JSON, or nil if it has sent the response itself.
type handler func(*request) (any, error)

func (r *Registry) serve(h handler) gateway.Handler {
	return func(w http.ResponseWriter, httpRequest *http.Request, c *gateway.Caller) error {
		q := &request{Registry: r, w: w, http: httpRequest, caller: c, params: httpRequest.URL.Query()}
		if name := httpRequest.PathValue("context"); name != "" {
			q.context = contextOf(":." + strings.TrimPrefix(strings.Trim(name, ":"), "."))
		}
		q.subject = qualify(q.context, httpRequest.PathValue("subject"))
		if err := checkScope(q.subject); err != nil {
			return err
		}
		response, err := h(q)
		if err != nil || response == nil {
			return err
		}
		if v, ok := response.(*version); ok {
			return c.Respond(w, httpRequest, http.StatusOK, mediaType, v.encoded())
		}
		return c.RespondJSON(w, httpRequest, http.StatusOK, mediaType, response)
	}
}

// flag returns a boolean parameter. Python clients capitalize the value.
func (q *request) flag(name string) bool { return strings.EqualFold(q.params.Get(name), "true") }

// rejectParameters fails if the request uses one of the parameters, which Confluent's registry has and this one lacks.
func (q *request) rejectParameters(names ...string) error {
	for _, name := range names {
		if value := q.params.Get(name); value != "" && !strings.EqualFold(value, "false") {
			return gateway.Errorf(codeBadRequest, "the parameter %s is not supported", name)
		}
	}
	return nil
}

func (q *request) versionNumber() (int32, error) {
	text := q.http.PathValue("version")
	if strings.EqualFold(text, "latest") || text == "-1" {
		return latestVersion, nil
	}
	n, err := strconv.ParseInt(text, 10, 32)
	if err != nil || n < 1 {
		return 0, gateway.Errorf(codeInvalidVersion, `the version %.40q is invalid: want a number from 1 to 2147483647, or "latest"`, text)
	}
	return int32(n), nil
}

func (q *request) readBody(into any) (err error) {
	if q.body, err = q.caller.ReadBody(q.w, q.http); err != nil {
		return err
	}
	if err := q.caller.ReserveDecoded(q.http.Context(), q.body); err != nil {
		return err
	}
	if err := gateway.DecodeQuotedNumbers(bytes.TrimPrefix(q.body, []byte("\ufeff")), into, json.Unmarshal); err != nil {
		return gateway.Errorf(codeBadRequest, "invalid JSON in the request body: %v", err)
	}
	return nil
}

func (q *request) readSubmission() (s submission, err error) {
	if err := q.readBody(&s); err != nil {
		return s, err
	}
	if len(s.Text) > maxSchemaBytes || len(s.References) > maxReferences {
		return s, gateway.Errorf(codeTooLarge, "the schema has more than %d bytes or %d references", maxSchemaBytes, maxReferences)
	}
	if err := checkAnnotationSize(s.Metadata, s.RuleSet); err != nil {
		return s, err
	}
	if len(s.TagsToAdd)+len(s.TagsToRemove) > 0 || s.PropagateTags {
		return s, gateway.Errorf(codeInvalidSchema, "schemaTagsToAdd, schemaTagsToRemove and propagateSchemaTags are not supported")
	}
	sent := s.content
	s.tidy()
	s.clearsMetadata, s.clearsRules = sent.Metadata != nil && s.Metadata == nil, sent.RuleSet != nil && s.RuleSet == nil
	s.normalize = q.flag("normalize")
	if err := checkSubject(q.subject); err != nil {
		return s, err
	}
	return s, q.reserveForSubmission(&s.content)
}

// checkAnnotationSize limits metadata and rules, which every later version of a subject inherits.
func checkAnnotationSize(annotations ...any) error {
	if size := len(marshal(annotations)); size > maxAnnotationBytes {
		return gateway.Errorf(codeTooLarge, "the metadata and rules have %d bytes, more than the limit of %d", size, maxAnnotationBytes)
	}
	return nil
}

func (q *request) read(f func(*state) (any, error)) (any, error) {
	return query(q.http.Context(), q.Registry, f)
}

// write makes a change on the leader. It first tries decide on this node's state. A rejected request or an already
// registered schema therefore does not create _schemas, and does not need the topic to be writable.
func (q *request) write(decide func(*state) (change, error)) (any, error) {
	if !q.caller.Forwarded {
		if c, err := query(q.http.Context(), q.Registry, decide); err != nil || len(c.records) == 0 {
			return c.response, err
		}
	}
	ctx, cancel := context.WithTimeout(q.http.Context(), requestTimeout)
	defer cancel()
	if _, isSelf, _ := q.opts.Topic.Leader(); q.caller.Forwarded && !isSelf {
		_ = q.opts.Topic.RefreshMetadata(ctx) // The forwarding node may have learned of a leader election before this node.
	}
	leader, isSelf, err := q.findLeader(ctx)
	switch {
	case err != nil:
		return nil, unavailable(err)
	case isSelf:
		return q.commit(ctx, decide)
	}
	return nil, q.caller.Forward(q.w, q.http.WithContext(ctx), q.body, leader)
}

// page applies the parameters offset and limit to a list.
func page[T any](q *request, items []T) (any, error) {
	bounds := map[string]int{"offset": 0, "limit": -1}
	for _, name := range []string{"offset", "limit"} {
		if text := q.params.Get(name); text != "" {
			n, err := strconv.Atoi(text)
			if bounds[name] = n; err != nil {
				return nil, gateway.Errorf(codeBadRequest, "the parameter %s is not a number", name)
			}
		}
	}
	items = items[min(max(bounds["offset"], 0), len(items)):]
	if limit := bounds["limit"]; limit >= 0 {
		items = items[:min(limit, len(items))]
	}
	return append([]T{}, items...), nil
}
