package truth

import (
	"fmt"
	"strings"

	"github.com/weirstor/weir/classify"
)

// Matrix is a confusion matrix. It counts bytes by expected class and then by the class that
// packaging assigned.
type Matrix [classify.NumClasses][classify.NumClasses]int64

// Row is the result for one kind of operation, or for the metadata changed by all of them.
type Row struct {
	Name  string
	Class classify.Class // the expected class
	As    [classify.NumClasses]int64
}

// Right returns the fraction of the row's bytes that got the expected class, or 1 if the row is
// empty.
func (r *Row) Right() float64 { return share(r.As[r.Class], sum(r.As)) }

// Right returns the fraction of all bytes that got the expected class.
func (m *Matrix) Right() float64 {
	right, all := int64(0), int64(0)
	for c := range m {
		right, all = right+m[c][c], all+sum(m[c])
	}
	return share(right, all)
}

func sum(list [classify.NumClasses]int64) (n int64) {
	for _, v := range list {
		n += v
	}
	return n
}

func share(part, all int64) float64 {
	if all == 0 {
		return 1
	}
	return float64(part) / float64(all)
}

// Result holds the measurements for one file system.
type Result struct {
	Kind string
	Rows []Row // one for each operation, followed by one for metadata
}

// Matrix sums the rows by class.
func (r *Result) Matrix() (m Matrix) {
	for _, row := range r.Rows {
		for c, n := range row.As {
			m[row.Class][c] += n
		}
	}
	return m
}

// Table formats the result as a Markdown table.
func (r *Result) Table() string {
	var b strings.Builder
	fmt.Fprintf(&b, "| %s: changed bytes | are |", r.Kind)
	for c := range classify.NumClasses {
		fmt.Fprintf(&b, " as %v |", classify.Class(c))
	}

	b.WriteString(" right |\n|---|---|" + strings.Repeat("---:|", int(classify.NumClasses)+1) + "\n")

	for i := range r.Rows {
		x := &r.Rows[i]
		fmt.Fprintf(&b, "| %s | %v |", x.Name, x.Class)
		for _, n := range x.As {
			fmt.Fprintf(&b, " %d |", n)
		}
		fmt.Fprintf(&b, " %.1f %% |\n", 100*x.Right())
	}

	m := r.Matrix()
	fmt.Fprintf(&b, "| **all** |  |%s **%.1f %%** |\n", strings.Repeat(" |", int(classify.NumClasses)), 100*m.Right())
	return b.String()
}

// Summary formats a table with one row per result: the share of correctly classified bytes, and the
// operation with the lowest share.
func Summary(results []*Result) string {
	var b strings.Builder
	b.WriteString("| file system | changed bytes in the right class | worst kind of work |\n|---|---:|---|\n")

	for _, r := range results {
		m, worst := r.Matrix(), &r.Rows[0]
		for i := range r.Rows {
			if r.Rows[i].Right() < worst.Right() {
				worst = &r.Rows[i]
			}
		}
		fmt.Fprintf(&b, "| %s | %.1f %% | %s, %.1f %% |\n", r.Kind, 100*m.Right(), worst.Name, 100*worst.Right())
	}

	return b.String()
}
