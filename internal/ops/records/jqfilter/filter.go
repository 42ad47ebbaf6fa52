// Package jqfilter selects records by a jq expression that may come from any user of a node.
//
// gojq can be interrupted between two steps, but one step can take any time and memory, as in "x" * 1e9. This package
// therefore rewrites an expression so that each such step first pays for its operands from a budget, and rejects the parts of
// jq whose cost it cannot tell in advance. It decodes only the parts of a record that the expression reads, and does not
// know where records come from.
package jqfilter

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/itchyny/gojq"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/ops/records/recordview"
)

// maxExpressionBytes bounds the work of the compiler, and the depth of the interpreter's stacks.
const maxExpressionBytes = 2048

// recordTimeout covers the work that the budget does not see, such as gojq's error messages. The budget lasts well under a second.
const recordTimeout = 10 * time.Second

// ErrTooCostly means that a record has exhausted its budget.
var ErrTooCostly = errors.New("the filter needs too much time or memory")

// Filter is a compiled expression. It is not safe for concurrent use, but see [Filter.Clone].
type Filter struct {
	expression string
	// isTolerant is set for an expression of the form (X)?, of which only X is compiled. A failure of X can then still lead to the other
	// form of a schema.
	isTolerant bool
	code       *gojq.Code
	shortcut   shortcut // It is nil unless the expression is a plain comparison.
	reads      *reads
	names      []string // As in [rewriter].
	budget     budget
	input      input
}

// Compile checks an expression.
func Compile(expression string) (*Filter, error) {
	if len(expression) > maxExpressionBytes {
		return nil, fmt.Errorf("it is longer than %d bytes", maxExpressionBytes)
	}
	query, err := gojq.Parse(expression)
	if err != nil {
		return nil, err
	}
	f := &Filter{expression: expression}
	if isOptionalGroup(query) {
		query, f.isTolerant = query.Term.Query, true
	}

	r := rewriter{literals: literals{}}
	text := r.query(query)
	if r.err != nil {
		return nil, r.err
	}
	metered, err := gojq.Parse(text)
	if err != nil {
		return nil, err
	}
	f.code, err = gojq.Compile(metered, gojq.WithFunction(payFunction, 2, 4, f.budget.pay), gojq.WithFunction(excuseFunction, 2, 4, f.budget.excuse))
	if err != nil {
		return nil, err
	}

	f.budget = budget{steps: r.steps, literals: r.literals, exhausted: make(chan struct{}), completeSpellings: f.input.addUnread}
	close(f.budget.exhausted)
	f.reads, f.names = readsOf(query), r.names
	f.input, f.shortcut = input{reads: f.reads, budget: &f.budget}, shortcutFor(query, &f.budget)
	return f, nil
}

func isOptionalGroup(q *gojq.Query) bool {
	t := q.Term
	isGroup := t != nil && t.Type == gojq.TermTypeQuery && q.Meta == nil && len(q.Imports)+len(q.FuncDefs) == 0
	return isGroup && len(t.SuffixList) == 1 && t.SuffixList[0].Optional
}

// Clone returns the same filter for another goroutine.
func (f *Filter) Clone() *Filter {
	clone, _ := Compile(f.expression) // It has compiled before.
	return clone
}

// Selection returns the expression without the "( )?" that tolerates its failures. With and without that, it matches the same records.
func (f *Filter) Selection() string {
	inner, hasPrefix := strings.CutPrefix(f.expression, "(")
	inner, hasSuffix := strings.CutSuffix(inner, ")?")
	if f.isTolerant && hasPrefix && hasSuffix {
		return inner
	}
	return f.expression
}

// Reads reports whether the expression looks at keys, or at values.
func (f *Filter) Reads(side recordview.Side) bool { return f.reads.of(side.String()) != nil }

// Explain words an error of [Compile] for a form, and says where the mistake is if it is one of syntax.
func Explain(expression string, err error) string {
	syntax, ok := errors.AsType[*gojq.ParseError](err)
	switch {
	case !ok || syntax.Offset > len(expression):
		return err.Error()
	case syntax.Token == "" && syntax.Offset == len(expression):
		return "the expression is incomplete"
	}
	start := max(syntax.Offset-len(syntax.Token), 0)
	return fmt.Sprintf("%v at character %d", err, utf8.RuneCountInString(expression[:start])+1)
}

// Decoder returns the key or the value of a record in [recordview.View.FilterForm].
type Decoder func(*cluster.Record, recordview.Side) (recordview.Shown, error)

// Match reports whether the expression yields anything but false and null for a record. It sees the key and the value as JSON if they
// are JSON, and else as strings. The error is a [*Failure], [ErrTooCostly], that of ctx, or that of decode for a side that it reads.
func (f *Filter) Match(ctx context.Context, r *cluster.Record, decode Decoder) (bool, error) {
	f.budget.reset(ctx)
	if err := f.input.load(r, decode); err != nil {
		return false, err
	}
	if matches, ok := f.tryShortcut(); ok {
		return matches, nil
	}

	matches, failure := f.evaluate(f.input.object())
	if f.mayMeanOtherForm(failure) {
		misfits := failure != nil || f.budget.spellings.hasMetNull
		if other, fitsBetter := f.tryOtherForm(misfits); fitsBetter {
			matches, failure = other, nil
		}
	}

	switch err := f.budget.Err(); {
	case err != nil:
		return false, fmt.Errorf("%s: %w", position(r), err)
	case failure != nil && !f.isTolerant:
		return false, &Failure{position: position(r), cause: failure, expression: f.expression}
	}
	return matches, nil
}

// notAnObject begins gojq's message for a member of a string, a number, a boolean or an array. Its error type is not exported.
const notAnObject = "expected an object but got"

// mayMeanOtherForm reports whether an evaluation has had trouble that the schema's other form could explain. failure may be nil.
func (f *Filter) mayMeanOtherForm(failure error) bool {
	s := &f.budget.spellings
	switch {
	case !s.hasSchema || f.budget.Err() != nil:
		return false
	case failure == nil:
		return s.hasMetNull || s.mixed != nil
	case strings.HasPrefix(failure.Error(), notAnObject):
		// Every optional value is an object in Avro's standard form, where a wrong member would be null and hide the mistake.
		return slices.ContainsFunc(bothSides[:], f.namesMemberOfOtherForm)
	}
	return !s.hasEnvelope // A function for text must not succeed on the Base64 of a decimal.
}

// namesMemberOfOtherForm reports whether the expression names a member of an object that only the other form of a side may have.
func (f *Filter) namesMemberOfOtherForm(side recordview.Side) bool {
	return f.Reads(side) && slices.ContainsFunc(f.names, f.input.sides[side].shown.OtherFormMayHave)
}

// tryOtherForm is for an expression that may be written for the schema's other form, which spells times, decimals and optional values
// differently. That form fits better only if it gets through the step at which the first had trouble. Often it just finds nothing, as
// it does in every optional record, and its result would be wrong.
func (f *Filter) tryOtherForm(misfits bool) (matches, fitsBetter bool) {
	s := &f.budget.spellings
	mixed, failed, left := s.mixed, s.failed, f.budget.left
	first := f.input.object()
	f.input.loadOtherForm()
	other := f.input.object()
	s.doubted, s.unreached = mixed, failed
	matches, failure := f.evaluate(other)
	f.budget.left = left // The first result stands if the second is too costly.

	curesMisfit := misfits && s.unreached == nil && f.reads.findsMissingObjects(first, other)
	curesMixedTypes := mixed != nil && s.mixed == nil && s.doubted == nil
	getsThrough := failure == nil && !s.hasMetNull
	return matches, getsThrough && (curesMisfit || curesMixedTypes)
}

// tryShortcut leaves the budget as it was, unless ok is true.
func (f *Filter) tryShortcut() (matches, ok bool) {
	if f.shortcut == nil {
		return false, false
	}
	s, left := &f.budget.spellings, f.budget.left
	result, ok := f.shortcut(&f.input)
	mayNeedOtherForm := s.hasSchema && s.mixed != nil
	if ok && !mayNeedOtherForm && f.budget.left >= 0 {
		return isTruthy(result), true
	}
	s.mixed, s.failed, f.budget.left = nil, nil, left
	return false, false
}

func isTruthy(value any) bool { return value != nil && value != false }

func (f *Filter) evaluate(input any) (bool, error) {
	for results := f.code.RunWithContext(&f.budget, input); ; {
		result, ok := results.Next()
		if err, failed := result.(error); failed {
			return false, err
		}
		if !ok || isTruthy(result) {
			return ok, nil
		}
	}
}

func position(r *cluster.Record) string {
	return fmt.Sprintf("%s-%d at %d", r.Topic, r.Partition, r.Offset)
}
