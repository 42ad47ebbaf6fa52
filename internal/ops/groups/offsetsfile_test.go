package groups

import (
	"slices"
	"testing"
)

func TestOffsetsFromSpreadsheets(t *testing.T) {
	want := []Offset{{Topic: "orders", Offset: 12}, {Topic: "orders", Partition: 1, Offset: 40}}
	for _, text := range []string{
		"orders,0,12,\norders,1,40,\n,,,\n",
		"orders , 0 , 12 \norders , 1 , 40 \n",
		"orders,0,12\rorders,1,40\r",
		"readers ;orders;0;12;\r\nothers;orders;0;7;\r\nreaders;orders;1;40;\r\n",
	} {
		if got, err := ParseOffsets([]byte(text), "readers"); err != nil || !slices.Equal(got, want) {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}
	if got, err := ParseOffsets([]byte("orders,0,\n"), "readers"); err == nil {
		t.Errorf("a line without an offset: %v", got)
	}
}
