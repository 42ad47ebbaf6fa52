package jqfilter

import (
	"fmt"
	"regexp/syntax"
	"strings"

	"github.com/itchyny/gojq"
)

// maxRegexpSize bounds the instructions of all regular expressions of a filter. x{1000} alone has a thousand.
const maxRegexpSize = 2000

// function rewrites a call. It is the list of the functions that a filter may use.
func (r *rewriter) function(f *gojq.Func) string {
	switch f.Name {
	case "select", "not", "empty", "type", "now", "first", "last", "isempty",
		"arrays", "objects", "iterables", "booleans", "numbers", "nulls", "values", "scalars":
		return call(f.Name, r.queries(f.Args))
	case "strings":
		return r.callWithValues(f, func([]any) int64 { return 0 }, 0)
	case "any", "all", "map":
		return r.paid(linear(1), "$_0 | "+call(f.Name, r.queries(f.Args)), ".")
	case "min", "max", "sort", "unique":
		if len(f.Args) != 0 {
			return r.rejectArity(f)
		}
		return r.ordering(f.Name+"_by", func(operands []any) int64 { return orderCost(operands[1:]) }, ".")
	case "min_by", "max_by", "sort_by", "group_by", "unique_by":
		if len(f.Args) != 1 {
			return r.rejectArity(f)
		}
		return r.ordering(f.Name, orderCost, r.paid(linear(1), "$_0 | map(["+r.query(f.Args[0])+"])", "."))
	case "IN": // This is how gojq defines it.
		if len(f.Args) != 1 && len(f.Args) != 2 {
			return r.rejectArity(f)
		}
		args := append(r.queries(f.Args), ".")
		return "any(" + r.operator(gojq.OpEq, args[0], args[1]) + "; .)"
	case "add": // It works on the results of its argument.
		args := r.queries(f.Args)
		for i := range args {
			args[i] = r.paid(linear(4), "$_0", args[i])
		}
		return r.paid(linear(4), "$_0 | "+call(f.Name, args), ".")
	case "has":
		return r.callWithValues(f, indexCost, 1)
	case "length", "utf8bytelength", "abs", "floor", "ceil", "round", "sqrt", "trim", "toboolean":
		return r.callWithValues(f, linear(1), 0)
	case "keys", "reverse", "flatten", "ascii_downcase", "ascii_upcase", "todate":
		return r.callWithValues(f, linear(4), 0)
	case "fromdate":
		if len(f.Args) != 0 {
			return r.rejectArity(f)
		}
		return r.adapted(step{cost: linear(4), adapt: timesAsText, correct: splitFraction}, "($_0 | fromdate) + $_1", ".", "0")
	case "tostring", "tojson", "to_entries":
		return r.callWithValues(f, linear(8), 0)
	case "tonumber":
		if len(f.Args) != 0 {
			return r.rejectArity(f)
		}
		return r.adapted(step{cost: ofText(func(s string) int64 { return digitsCost(len(s)) }), correct: keepDigits}, "$_0 | tonumber", ".")
	case "fromjson":
		return r.callWithValues(f, ofText(func(s string) int64 { return parseCost([]byte(s)) }), 0)
	case "startswith", "endswith", "ltrimstr", "rtrimstr":
		return r.callWithValues(f, linear(1), 1)
	case "contains", "inside", "join":
		return r.callWithValues(f, pairwise, 1)
	case "split":
		return r.callWithValues(f, perCharacter, 1)
	case "index", "rindex":
		return r.callWithValues(f, searchCost, 1)
	case "test":
		return r.regexpTest(f)
	}
	if strings.HasPrefix(f.Name, "$") {
		return r.variable(f.Name)
	}
	return r.reject("the function " + f.Name)
}

// ordering calls the function by which gojq defines sort_by or one of its relatives. The cost depends on all keys together.
func (r *rewriter) ordering(function string, c cost, keys string) string {
	return r.adapted(step{cost: c, correct: byRank}, "$_0 | _"+function+"($_1)", ".", keys)
}

// adapterOf returns nil for a function that needs no text.
func adapterOf(function string) adapter {
	switch function {
	case "utf8bytelength", "trim", "ascii_downcase", "ascii_upcase", "fromjson", "startswith", "endswith", "ltrimstr", "rtrimstr", "split":
		return asText
	case "contains", "inside":
		return alike
	case "index", "rindex":
		return asItem
	case "length", "strings":
		return numberAsText
	case "has":
		return asName
	case "tostring", "tojson", "join":
		return timesAsText
	}
	return nil
}

func call(name string, args []string) string {
	if len(args) == 0 {
		return name
	}
	return name + "(" + strings.Join(args, "; ") + ")"
}

// callWithValues rewrites a call of a function that runs once for each result of its argument, if it takes one.
func (r *rewriter) callWithValues(f *gojq.Func, c cost, arity int) string {
	switch {
	case len(f.Args) != arity:
		return r.rejectArity(f)
	case arity == 0:
		return r.adapted(step{cost: c, adapt: adapterOf(f.Name)}, "$_0 | "+f.Name, ".")
	}
	return r.adapted(step{cost: c, adapt: adapterOf(f.Name)}, "$_0 | "+f.Name+"($_1)", ".", r.query(f.Args[0]))
}

func (r *rewriter) rejectArity(f *gojq.Func) string {
	return r.reject(fmt.Sprintf("the function %s/%d", f.Name, len(f.Args)))
}

// regexpTest accepts only constant patterns, because gojq keeps every pattern that it has compiled.
func (r *rewriter) regexpTest(f *gojq.Func) string {
	for _, arg := range f.Args {
		if t := arg.Term; t == nil || t.Type != gojq.TermTypeString || t.Str.Queries != nil || len(t.SuffixList) > 0 {
			return r.reject("a computed regular expression")
		}
	}
	if len(f.Args) == 0 {
		return r.reject("test without a regular expression")
	}
	pattern, err := syntax.Parse(f.Args[0].Term.Str.Str, syntax.Perl)
	if err != nil {
		r.err = err
		return ""
	}
	n := regexpSize(pattern)
	if r.regexpSize += n; r.regexpSize > maxRegexpSize {
		return r.reject("such a large regular expression")
	}
	return r.adapted(step{cost: linear(n), adapt: asText}, "$_0 | "+call(f.Name, r.queries(f.Args)), ".")
}

func regexpSize(x *syntax.Regexp) int64 {
	n := int64(1)
	if x.Op == syntax.OpLiteral {
		n = int64(len(x.Rune))
	}
	for _, sub := range x.Sub {
		n += regexpSize(sub)
	}
	if x.Op == syntax.OpRepeat {
		n *= int64(max(1, x.Min, x.Max))
	}
	return n
}
