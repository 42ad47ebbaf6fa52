package cmdline

import (
	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/internal/lib/bom"
	"github.com/barnabas-log/barnabas/internal/lib/inputfile"
)

// ReadText reads the text file that an argument names, or standard input for "-".
func ReadText(cmd *cobra.Command, file string, limit inputfile.Limit) (string, error) {
	if file != "-" {
		return inputfile.ReadText(file, limit)
	}
	text, err := inputfile.ReadAll(Interruptible(cmd.Context(), cmd.InOrStdin()), limit)
	if err == nil {
		text, err = bom.Text(text)
	}
	return string(text), err
}
