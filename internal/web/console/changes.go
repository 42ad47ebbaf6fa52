package console

import (
	"errors"

	"github.com/barnabas-log/barnabas/internal/history"
)

// showChanges shows the history of changes. The broker leaves out what the user may not describe.
func (r *request) showChanges() error {
	query := history.Query{Search: r.field("q"), Before: r.field("before"), Limit: pageSize}
	page, err := history.Fetch(r.ctx, r.caller.Cluster(), query, nil)
	if errors.Is(err, history.ErrNotSupported) {
		page.Warnings = []string{err.Error()}
	} else if err != nil {
		return err
	}
	r.warnings = append(r.warnings, page.Warnings...)
	return r.show("changes", "History", page)
}
