package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strings"
)

// switchSource is added to the package. Without MUTANTS, it prints each mutant that would have changed a value.
const switchSource = `package %s

import (
	"os"
	"strconv"
	"strings"
)

var (
	isSurvey       = os.Getenv("MUTANTS") == ""
	reachedMutants [%d + 1]bool
	activeMutants  = func() (active [len(reachedMutants)]bool) {
		for _, text := range strings.Fields(os.Getenv("MUTANTS")) {
			id, _ := strconv.Atoi(text)
			active[id] = true
		}
		return active
	}()
)

func mutated(id int, forced, value bool) bool {
	if activeMutants[id] {
		return forced
	}
	if isSurvey && value != forced && !reachedMutants[id] {
		reachedMutants[id] = true
		println("reached mutant", id)
	}
	return value
}
`

// rewrite returns a file in which each condition can be turned off, and appends a description of each such mutant. An
// operand of && is turned off by being true. An operand of ||, and the whole condition of an if or a case, by being false.
func rewrite(name, source string, mutants *[]string) (string, error) {
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, name, source, 0)
	if err != nil {
		return "", err
	}
	inserted := map[int]string{}
	eachCondition(file, func(e ast.Expr, forced bool) {
		from, to := files.Position(e.Pos()), files.Position(e.End())
		text := strings.Join(strings.Fields(source[from.Offset:to.Offset]), " ")
		if isLogical(e) || isRuleSwitch(e) {
			return
		}
		description := fmt.Sprintf("%s %s: %s is %t", name, functionAt(file, e.Pos()), text, forced)
		for slices.Contains(*mutants, description) {
			description += " again"
		}
		*mutants = append(*mutants, description)
		inserted[from.Offset] += fmt.Sprintf("mutated(%d, %t, ", len(*mutants), forced)
		inserted[to.Offset] += ")"
	})
	var out strings.Builder
	for i := range len(source) {
		out.WriteString(inserted[i])
		out.WriteByte(source[i])
	}
	return out.String(), nil
}

// functionAt names a place in a way that outlasts edits, unlike a line number.
func functionAt(file *ast.File, at token.Pos) string {
	for _, d := range file.Decls {
		if f, ok := d.(*ast.FuncDecl); ok && f.Pos() <= at && at < f.End() {
			return f.Name.Name
		}
	}
	return "var"
}

func eachCondition(file *ast.File, visit func(e ast.Expr, forced bool)) {
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.GenDecl:
			return n.Tok != token.CONST
		case *ast.IfStmt:
			visit(n.Cond, false)
		case *ast.SwitchStmt:
			for _, clause := range n.Body.List {
				for _, e := range clause.(*ast.CaseClause).List {
					if n.Tag == nil {
						visit(e, false)
					}
				}
			}
		case *ast.BinaryExpr:
			if isLogical(n) {
				visit(n.X, n.Op == token.LAND)
				visit(n.Y, n.Op == token.LAND)
			}
		}
		return true
	})
}

func isLogical(e ast.Expr) bool {
	b, ok := ast.Unparen(e).(*ast.BinaryExpr)
	return ok && (b.Op == token.LAND || b.Op == token.LOR)
}

// isRuleSwitch recognizes the conditions with which a model checker turns off a rule. They are constant in the product.
func isRuleSwitch(e ast.Expr) bool {
	text := strings.TrimPrefix(types.ExprString(e), "!")
	return regexp.MustCompile(`^[\w.]+\.((off\.allows|follows)\(\w+\)|disabledRule [!=]= \w+)$`).MatchString(text)
}
