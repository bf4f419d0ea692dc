package web

import (
	"context"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/classes"
)

const (
	mapColumns   = 64
	mapRows      = 8
	mapDecisions = 4096 // number of encoding decisions that the map is built from
)

// changeMap shows where on a volume the latest changes fall.
type changeMap struct {
	Size   int64
	Each   int64 // bytes that one cell stands for
	Cells  []mapCell
	Chunks int   // number of chunks examined
	Bytes  int64 // their total size
	Known  bool
}

// mapCell is a part of the volume that changed, with the class of most of its changes.
type mapCell struct {
	X, Y  int
	Class string
	Off   int64
	Bytes int64
	Heat  int // 1 to 3: how much of the cell
}

// changeMap builds the map from the latest encoding decisions.
func (s *Site) changeMap(ctx context.Context, v api.Volume) (changeMap, error) {
	m := changeMap{Size: v.Size, Each: max((v.Size+mapColumns*mapRows-1)/(mapColumns*mapRows), 1)}
	list, err := s.opt.Source.Decisions(ctx, v.Name, 0, 0, mapDecisions)
	if err != nil {
		return m, err
	}
	m.Known = true
	m.fill(list)
	return m, nil
}

// fill spreads decisions over the cells.
func (m *changeMap) fill(list []api.Decision) {
	type tally struct{ by [5]int64 }
	cells := map[int64]*tally{}
	for _, d := range list {
		m.Chunks++
		m.Bytes += d.Length

		class := classIndex(d.Class)
		for off, end := d.Offset, min(d.Offset+d.Length, m.Size); off < end; {
			cell := off / m.Each
			stop := min((cell+1)*m.Each, end)
			if cells[cell] == nil {
				cells[cell] = &tally{}
			}
			cells[cell].by[class] += stop - off
			off = stop
		}
	}

	for i := int64(0); i < mapColumns*mapRows; i++ {
		t := cells[i]
		if t == nil {
			continue
		}

		c := mapCell{X: int(i % mapColumns), Y: int(i / mapColumns), Off: i * m.Each}
		most := 0
		for class, n := range t.by {
			c.Bytes += n
			if n > t.by[most] {
				most = class
			}
		}

		c.Class, c.Heat = classes.All[most].ID, heat(c.Bytes, m.Each)
		m.Cells = append(m.Cells, c)
	}
}

// heat grades how much of a cell changed: 1 for less than 1 %, 2 for less than a third, and 3 for
// more.
func heat(bytes, each int64) int {
	switch {
	case bytes*100 < each:
		return 1
	case bytes*3 < each:
		return 2
	}
	return 3
}

// classIndex is classes.Index, except that an unknown class counts as LargeData.
func classIndex(id string) int {
	if i := classes.Index(id); i >= 0 {
		return i
	}
	return classes.Index("LargeData")
}
