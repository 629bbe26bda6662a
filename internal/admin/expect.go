package admin

import (
	"fmt"
	"strings"

	"github.com/fingerpost/fingerpost/routetable"
)

// TestLoad runs the expect tests of a file that is about to be loaded into table. It returns a
// warning for each of the first failures. With strict, a failure refuses the file instead.
func TestLoad(cmd Load, table *routetable.Snapshot, strict bool) (warnings []string, err error) {
	if cmd.Mode != routetable.LoadMerge {
		table = nil // Only the file's routes will be left.
	}
	failures, err := cmd.File.Test(table)
	if err != nil || len(failures) == 0 {
		return nil, err
	}
	if strict {
		return nil, refuse(StatusBadRequest, "the file is refused, and nothing was changed: %s", DescribeFailures(failures))
	}
	return failureTexts(failures, maxChangeRows), nil
}

// DescribeFailures returns the first failures of expect tests in one line.
func DescribeFailures(failures []routetable.ExpectFailure) string {
	const most = 5
	return strings.Join(failureTexts(failures, most), "; ")
}

func failureTexts(failures []routetable.ExpectFailure, most int) (texts []string) {
	for _, f := range failures[:min(len(failures), most)] {
		texts = append(texts, validText(f.String()))
	}
	if more := len(failures) - len(texts); more > 0 {
		texts = append(texts, fmt.Sprintf("and %d more expect tests failed: routectl test lists them", more))
	}
	return texts
}
