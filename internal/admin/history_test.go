package admin

import (
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/routetable"
)

// A page of the history would outgrow its limit by the text that rowSize overlooks.
func TestTheSizeOfARouteCountsEveryTextColumn(t *testing.T) {
	text := strings.Repeat("x", 100)
	plain := routetable.NewRoute("p", "null")
	for _, name := range routetable.ColumnNames() {
		op := routetable.Op{Route: plain}
		takesText := routetable.SetColumn(&op, name, text) == nil
		if takesText && rowSize(&op.Route) < rowSize(&plain)+len(text) {
			t.Errorf("rowSize overlooks the column %s", name)
		}
	}
}
