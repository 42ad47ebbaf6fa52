package console

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
)

// pageSize is the number of rows per page. It bounds both the rendering and the requests to the cluster.
const pageSize = 50

// listing is one page of a table.
type listing[T any] struct {
	Rows []T
	// First and Last are the 1-based positions of this page's first and last row. Total is the number of rows on all
	// pages.
	First, Last, Total int
	// Previous and Next are page numbers, or 0.
	Previous, Next int
}

// paginate returns the page that the request asks for, or the nearest that exists.
func paginate[T any](r *request, rows []T) listing[T] {
	pages := max((len(rows)+pageSize-1)/pageSize, 1)
	page, _ := strconv.Atoi(r.field("page"))
	page = min(max(page, 1), pages)
	start, end := (page-1)*pageSize, min(page*pageSize, len(rows))
	l := listing[T]{Rows: rows[start:end], First: start + 1, Last: end, Total: len(rows), Previous: page - 1}
	if page < pages {
		l.Next = page + 1
	}
	return l
}

// filter keeps the rows whose text contains the request's search text, ignoring case.
func filter[T any](r *request, rows []T, text func(T) string) []T {
	want := strings.ToLower(r.field("q"))
	if want == "" {
		return rows
	}
	return slices.DeleteFunc(rows, func(row T) bool { return !strings.Contains(strings.ToLower(text(row)), want) })
}

// sortDescending sorts rows by a figure, largest first, and keeps the order of equal ones.
func sortDescending[T any](rows []T, figure func(T) int64) {
	slices.SortStableFunc(rows, func(a, b T) int { return cmp.Compare(figure(b), figure(a)) })
}
