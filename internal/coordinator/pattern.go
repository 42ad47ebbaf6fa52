package coordinator

import (
	"errors"
	"regexp"
	"regexp/syntax"
)

const (
	// maxPattern is the maximum length of an expression in bytes. The topic names and transactional IDs that it
	// matches are usually a few dozen bytes.
	maxPattern = 4096
	// MaxProgram is the maximum number of compiled instructions; real expressions have a few dozen. Matching costs
	// at most this many steps per byte.
	MaxProgram = 1000
)

// Pattern is a compiled regular expression from a client.
type Pattern struct {
	*regexp.Regexp
	Cost int // The approximate number of matching steps per input byte.
}

// CompilePattern compiles an expression that must match a whole name. It estimates the size first, because a few
// bytes can expand to millions of instructions. Errors use the wording of RE2, as Kafka's RE2/J does.
func CompilePattern(expression string) (*Pattern, error) {
	if len(expression) > maxPattern {
		return nil, errors.New("expression too long")
	}
	tree, err := syntax.Parse(expression, syntax.Perl)
	if err != nil {
		var bad *syntax.Error
		if errors.As(err, &bad) {
			err = errors.New(bad.Code.String())
		}
		return nil, err
	}
	if instructions(tree) > 2*MaxProgram { // The estimate includes instructions that Simplify removes.
		return nil, errTooLarge
	}
	program, err := syntax.Compile(tree.Simplify())
	if err != nil {
		return nil, err
	}
	if len(program.Inst) > MaxProgram {
		return nil, errTooLarge
	}
	compiled, err := regexp.Compile(`\A(?:` + expression + `)\z`)
	if err != nil {
		return nil, err
	}
	return &Pattern{compiled, len(program.Inst)}, nil
}

var errTooLarge = errors.New("expression too large")

// instructions estimates the compiled size of a tree, saturating far above the limit. The parser bounds the depth
// of trees.
func instructions(tree *syntax.Regexp) int {
	n := 0
	for _, sub := range tree.Sub {
		n += instructions(sub)
	}
	switch tree.Op {
	case syntax.OpLiteral:
		n = len(tree.Rune)
	case syntax.OpRepeat:
		n = max(tree.Min, tree.Max, 1) * (n + 1)
	case syntax.OpAlternate, syntax.OpCapture:
		n += len(tree.Sub) + 1
	case syntax.OpConcat:
	default:
		n++
	}
	return min(n, 1<<30)
}
