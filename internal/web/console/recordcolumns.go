package console

import (
	"strings"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/ops/records/recordfield"
	"github.com/barnabas-log/barnabas/internal/ops/records/recordview"
)

const (
	maxColumns = 12
	// maxOfferedFields bounds the page if records use ids as the names of their fields.
	maxOfferedFields = 200
	// maxSurveyedBytes is how much of the records one request examines for fields to offer.
	maxSurveyedBytes = 1 << 20
	exampleBytes     = 60
)

// recordColumns are the fields that the user has chosen as columns, and those that the records of one request offer.
type recordColumns struct {
	Chosen []recordfield.Path
	// Invalid is the text of a column that is no path. It stays in the form.
	Invalid string
	// Offers starts with the chosen fields.
	Offers        []fieldOffer
	offerOfPath   map[string]int
	surveyedBytes int
}

// fieldOffer is a checkbox for a column.
type fieldOffer struct {
	Path     recordfield.Path
	IsChosen bool
	// Example is the start of a value that the field has had.
	Example string
}

// parseColumns returns the valid columns even if it fails, so that the form keeps them.
func parseColumns(texts []string) (_ *recordColumns, problem error) {
	c := &recordColumns{offerOfPath: map[string]int{}}
	for _, text := range texts {
		if strings.TrimSpace(text) == "" {
			continue
		}
		path, err := recordfield.Parse(strings.TrimSpace(text))
		if err != nil {
			c.Invalid, problem = text, badInput("invalid column: %v", err)
			continue
		}
		if offer := c.offer(path); offer != nil && !offer.IsChosen {
			offer.IsChosen, c.Chosen = true, append(c.Chosen, path)
		}
	}
	if len(c.Chosen) > maxColumns {
		problem = badInput("too many columns: choose at most %d", maxColumns)
	}
	return c, problem
}

// offer finds or adds the offer of a field. It returns nil if there is no room for it.
func (c *recordColumns) offer(path recordfield.Path) *fieldOffer {
	at, isOffered := c.offerOfPath[path.String()]
	if !isOffered {
		if len(c.Offers) == maxOfferedFields {
			return nil
		}
		at = len(c.Offers)
		c.Offers, c.offerOfPath[path.String()] = append(c.Offers, fieldOffer{Path: path}), at
	}
	return &c.Offers[at]
}

// Span returns the number of columns in the table. Chosen columns take the place of the size.
func (c *recordColumns) Span() int {
	const always = 5 // They are the time, the partition, the offset, the key and the value.
	return always + max(len(c.Chosen), 1)
}

// Without returns the page's URL without one of the columns.
func (c *recordColumns) Without(v view, removed recordfield.Path) string {
	page, query := *v.URL, v.URL.Query()
	query.Del("column")
	for _, path := range c.Chosen {
		if path.String() != removed.String() {
			query.Add("column", path.String())
		}
	}
	page.RawQuery = query.Encode()
	return page.RequestURI()
}

// fieldCell is a record's value in a chosen column.
type fieldCell struct {
	Label string
	// Value is nil if the record lacks the field, or if that is unknown because the record could not be decoded.
	Value     *payloadText
	IsUnknown bool
}

// cellsOf returns a record's values in the chosen columns, and adds its fields to the offers.
func (c *recordColumns) cellsOf(x *cluster.Record, key, value recordview.Shown, search recordSearch) (cells []fieldCell) {
	isSurveying := c.surveyedBytes < maxSurveyedBytes
	if !isSurveying && len(c.Chosen) == 0 {
		return nil
	}
	fields := recordfield.New(key.Text, value.Guessed().Text, x.Headers) // As in a filter, a URL-encoded value has fields.
	if isSurveying {
		offered := fields
		if key.Envelope != nil || value.Envelope != nil {
			offered = recordfield.New(key.WithoutSchema(), value.Guessed().WithoutSchema(), x.Headers)
		}
		c.survey(offered)
		c.surveyedBytes += len(key.Text) + len(value.Text) + exampleBytes*(1+len(x.Headers))
	}

	for _, path := range c.Chosen {
		searchOfPart, failure := search.headers, error(nil)
		switch path.Part {
		case recordfield.Key:
			searchOfPart, failure = search.key, key.Err
		case recordfield.Value:
			searchOfPart, failure = search.value, value.Err
		}

		cell := fieldCell{Label: path.Label(), IsUnknown: failure != nil}
		if text, ok := fields.Get(path); ok {
			cell.Value = new(excerptOf(rawPayload(text), searchOfPart, narrowCell))
		}
		cells = append(cells, cell)
	}
	return cells
}

func (c *recordColumns) survey(fields *recordfield.Record) {
	for path, value := range fields.All() {
		if offer := c.offer(path); offer != nil && offer.Example == "" {
			offer.Example = textOf(rawPayload(value), exampleBytes).Text
		}
	}
}
