package console

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"mime"
	"mime/multipart"
	"net/url"
	"strings"

	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/records/recordfile"
	"github.com/barnabas-log/barnabas/internal/ops/records/recordview"
	"github.com/barnabas-log/barnabas/internal/ops/records/table"
	"github.com/barnabas-log/barnabas/internal/ops/records/transfer"
	"github.com/barnabas-log/barnabas/internal/schema/serde"
	"github.com/barnabas-log/barnabas/record"
)

// parseForm reads a posted form. The content of an uploaded file is a field like any other, and its name is in FIELD-name.
func parseForm(contentType string, body []byte) (url.Values, error) {
	mediaType, parameters, _ := mime.ParseMediaType(contentType) // Anything else is read as a plain form.
	if mediaType != "multipart/form-data" {
		return url.ParseQuery(string(body))
	}
	const maxFields = 100
	fields := url.Values{}
	parts := multipart.NewReader(bytes.NewReader(body), parameters["boundary"])
	for range maxFields {
		part, err := parts.NextRawPart()
		if err == io.EOF {
			return fields, nil
		}
		var text strings.Builder
		if err == nil {
			_, err = io.Copy(&text, part)
		}
		if err != nil {
			return nil, err
		}
		fields.Add(part.FormName(), text.String())
		if name := part.FileName(); name != "" {
			fields.Add(part.FormName()+"-name", name)
		}
	}
	return nil, multipart.ErrMessageTooLarge
}

func (r *request) showImport() error {
	t, err := r.topic()
	if err != nil {
		return err
	}
	return r.showForm("import", t.Name+": import", topicPage[int64]{t, r.caller.MaxBodyBytes()})
}

// importRecords checks the whole file first, so that a bad line leaves nothing to clean up.
func (r *request) importRecords() error {
	t, err := r.topic()
	if err != nil {
		return err
	}
	e := &recordfile.Encoder{
		Topic: t.Name, View: r.view(), Partitions: len(t.Partitions),
		KeepPartitions: r.field("keep-partitions") != "", NewTimestamps: r.field("new-timestamps") != "",
	}
	o := outcome{Link: topicURL(t.Name), Label: "Show the records"}
	e.Warn = func(warning string) { o.Lines = append(o.Lines, sentence(warning)) }
	transfer.Restore(r.ctx, e, transfer.RestoreOptions{Cluster: r.caller.Cluster(), Now: r.caller.Now(), Remedies: transfer.Remedies{
		KeepPartitions: "keep the partitions that the file names", MovePartitions: "import them without keeping the partitions",
		NewTimestamps: "give the records the current time", Partitioner: `"barnabas produce --partitioner"`,
	}})
	file, check := r.posted.Get("file"), transfer.NewCheck(r.ctx, r.caller.Cluster(), t.Name, record.None)
	survey, err := r.chooseImportFormat(e, file)
	if err != nil {
		return err
	}
	if err = e.Prepare(r.ctx, survey); err == nil {
		err = e.Rehearse(r.ctx, strings.NewReader(file), check.Visit)
	}
	if err != nil {
		return badInput("nothing was imported: %v", err)
	}
	if check.Records == 0 {
		return badInput("the file has no records")
	}
	written, err := transfer.Import(r.ctx, r.caller.Cluster(), e, strings.NewReader(file), r.caller.Now)
	if err != nil {
		return err
	}
	return r.conclude("Imported "+phrase.Count(int(written), "record"), o)
}

// chooseImportFormat makes an encoder read the file as the form says, and returns what the file needs.
func (r *request) chooseImportFormat(e *recordfile.Encoder, file string) (*recordfile.Survey, error) {
	format, err := r.choice("format", "auto", "csv", "records", "values")
	if err != nil {
		return nil, err
	}
	if format == "csv" || format == "auto" && table.IsTable(r.field("file-name"), strings.NewReader(file)) {
		return new(recordfile.Survey), r.importAsTable(e)
	}
	for _, name := range []string{"types", "separator", "decimal-mark", "null", "apostrophes"} {
		if r.field(name) != "" {
			return nil, badInput("the options for CSV do not apply, because the file is read as JSON Lines")
		}
	}
	open, survey := recordfile.NewValueReader, new(recordfile.Survey)
	if format != "values" {
		open = func(in io.Reader) recordfile.Lines { return recordfile.NewReader(in) }
		survey = recordfile.NewSurvey(strings.NewReader(file))
	}
	if format == "auto" && survey.Err != nil {
		survey.Err = fmt.Errorf("%w. The file was read as records; if it has something else, choose its format", survey.Err)
	}
	if format == "values" && e.KeepPartitions {
		return nil, badInput("a file of values names no partitions to keep")
	}
	return survey, r.importAsJSON(e, open)
}

func (r *request) importAsJSON(e *recordfile.Encoder, open func(io.Reader) recordfile.Lines) error {
	if r.field("key-field") == "" {
		e.Open = func(in io.Reader, _ func(string)) recordfile.Lines { return open(in) }
		return nil
	}
	keys, err := table.ParseKeyFields([]string{r.field("key-field")})
	if err != nil {
		return badInput("the key's field: %v", err)
	}
	keys.Schema, err = e.View.FieldTypes(r.ctx, e.Topic, recordview.Key)
	e.Open = func(in io.Reader, warn func(string)) recordfile.Lines { return keys.AddTo(open(in), warn) }
	return err
}

func (r *request) importAsTable(e *recordfile.Encoder) (err error) {
	o := table.Options{Null: r.field("null"), Remedies: table.Remedies{
		Separator:   "choose the separator in the options for CSV",
		DecimalMark: "choose the decimal mark in the options for CSV",
		Null:        "enter the text for null in the options for CSV",
		Apostrophe:  "choose to keep or remove it in the options for CSV",
	}}
	o.KeepsFormulas, o.RemovesEscapes = r.field("apostrophes") == "keep", r.field("apostrophes") == "remove"
	if err := cmp.Or(o.AddTypes(r.field("types")), o.SetSeparator(r.field("separator")), o.SetDecimalMark(r.field("decimal-mark"))); err != nil {
		return badInput("%v", err)
	}
	if e.KeepPartitions {
		return badInput("the partitions can be kept only for records in JSON Lines")
	}
	if name := r.field("key-field"); name != "" {
		o.KeyColumns = []string{name}
	}
	e.View.Input = serde.Readable
	o.Schemas, err = table.SchemasOf(r.ctx, e.View, e.Topic)
	e.Open = func(in io.Reader, warn func(string)) recordfile.Lines { return table.NewReader(in, o, warn) }
	return err
}
