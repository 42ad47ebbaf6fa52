package restproxy

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/ops/reading/incomplete"
	"github.com/barnabas-log/barnabas/internal/ops/reading/snapshot"
	"github.com/barnabas-log/barnabas/internal/web/gateway"
	"github.com/barnabas-log/barnabas/model"
)

const (
	// surveyInterval is the pause before each survey. Requests on a healthy cluster end sooner, and so cause none.
	surveyInterval = 4 * time.Second

	// incompleteHeader says what a successful response lacks, and why.
	incompleteHeader = "Barnabas-Incomplete"
	// maxIncompleteBytes leaves room in the 4 KiB that nginx allows for the headers of a response.
	maxIncompleteBytes = 1024
	// codeRetriable is the error code of a request that has failed because of an outage.
	codeRetriable = 50003
)

// reads is like [returns] for a handler that only reads. See [gather].
func reads[Out any](handle func(*request) (Out, error)) endpoint {
	return returns(func(q *request) (Out, error) { return gather(q, handle) })
}

// lists is like [reads] for a collection. A client cannot see that a collection lacks elements, so such a response is an error, which also
// has the elements that were found.
func lists[T any](handle func(*request) (list[T], error)) endpoint {
	e := reads(handle)
	e.serve = func(q *request) error {
		found, err := gatherWithGaps(q, handle)
		if err != nil && !incomplete.IsPartial(err) {
			return explainRead(err)
		}

		q.markIncomplete(err)
		if !incomplete.IsFailure(err) {
			return q.caller.RespondJSON(q.w, q.Request, q.status, q.mediaType, found)
		}
		failure := &gateway.Error{Code: codeRetriable, Message: incomplete.Because(err).Error()}
		return q.caller.RespondJSON(q.w, q.Request, failure.Status(), mediaTypeJSON, struct {
			*gateway.Error
			Data []T `json:"data"`
		}{failure, found.Data})
	}
	return e
}

// gather runs a read, which may return an error of package incomplete beside an incomplete result. gather then sets the header that says so,
// and returns no error. read may run several times, also concurrently, so it must not change anything or write the response.
func gather[T any](q *request, read func(*request) (T, error)) (T, error) {
	result, err := gatherWithGaps(q, read)
	if incomplete.IsPartial(err) {
		q.markIncomplete(err)
		return result, nil
	}
	return result, explainRead(err)
}

// gatherWithGaps is like [gather], but returns the read's own error. See [snapshot.Gathering].
func gatherWithGaps[T any](q *request, read func(*request) (T, error)) (T, error) {
	within := func(ctx context.Context) *request {
		own := *q
		own.ctx = ctx
		return &own
	}
	var hasGivenUp bool
	result, err := snapshot.Gathering[T]{
		Read: func(ctx context.Context) (T, error) {
			result, err := read(within(ctx))
			hasGivenUp = incomplete.LacksByOutage(err) || ctx.Err() != nil && incomplete.IsFailure(err)
			return result, err
		},
		Survey: func(ctx context.Context) (T, error) { return survey(within(ctx), read) },
		Delay:  surveyInterval, Interval: surveyInterval, MayImprove: incomplete.LacksByOutage,
	}.Run(q.ctx)

	if hasGivenUp { // A client that retries in vain turns to other brokers for its metadata, and may have ended at the faulty one.
		q.caller.DiscardCluster()
	}
	return result, err
}

// surveyClient has its own connections, on which no request of the patient read is ahead of a survey's.
type surveyClient struct {
	cluster *cluster.Map
	admin   *admin.Client
}

// survey runs a read with a client that waits for nothing. It changes q.
func survey[T any](q *request, read func(*request) (T, error)) (T, error) {
	m := q.caller.Connect()
	defer m.Close()
	q.survey = &surveyClient{m, snapshot.Prompt(admin.New(m))}
	result, err := read(q)
	if incomplete.IsPartial(err) {
		return result, err
	}

	if lost := snapshot.LostVoters(q.ctx, q.admin(), "", err); lost != nil {
		var causes incomplete.List
		causes.Add("", err)
		causes.Add("", lost)
		err = incomplete.Because(causes.Err())
	}
	return result, err
}

// markIncomplete puts the gaps in an error of package incomplete into a header, if there are any.
func (q *request) markIncomplete(missing error) {
	if lines := incomplete.Lines(missing); lines != nil {
		q.w.Header().Set(incompleteHeader, asHeaderValue(strings.Join(lines, ". ")))
	}
}

// explainRead names the node at fault in the error of a read, and no other.
func explainRead(err error) error {
	if incomplete.LacksByOutage(err) {
		return gateway.Errorf(codeRetriable, "%v", incomplete.Because(err))
	}
	if e, ok := errors.AsType[*admin.Error](err); ok && e.Node != model.NoNode { // The node may only have rejected the request.
		return incomplete.Because(err)
	}
	return err
}

// asHeaderValue escapes and shortens a text, because the name of a group can have any characters and be very long.
func asHeaderValue(text string) string {
	quoted := strconv.QuoteToASCII(text)
	escaped := quoted[1 : len(quoted)-1]
	if len(escaped) > maxIncompleteBytes {
		return escaped[:maxIncompleteBytes] + "..."
	}
	return escaped
}
