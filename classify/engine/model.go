package engine

import (
	"bytes"
	_ "embed" // the shipped model
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"sync"

	"github.com/weirstor/weir/target/textfile"
)

// ModelVersion is the version of the model file. It changes when a question's features or answers
// change. Versions from oldestModel on can be read, because no feature or answer has been removed.
const ModelVersion = 2

const oldestModel = 1

// maxModelBytes bounds a model file.
const maxModelBytes = 4 << 20

// Model contains a tree for each question and sensitivity. It is immutable and safe for concurrent
// use.
type Model struct {
	Name   string // describes the training data, for display
	search [NumSensitivities]*Tree
	column [NumSensitivities]*Tree
	class  [NumSensitivities]*Tree
	size   [NumSensitivities]*Tree
}

// newModel returns a model that tags writes like the embedded one, and has no trees for packaging
// yet.
func newModel(name string) *Model {
	return &Model{Name: name, class: Shipped().class, size: Shipped().size}
}

//go:embed model.json
var shipped []byte

// Shipped returns the embedded model.
var Shipped = sync.OnceValue(func() *Model {
	m, err := parse(shipped, &Model{})
	if err != nil {
		panic(fmt.Sprintf("engine: shipped model: %v", err)) // a test checks that the embedded model parses
	}
	return m
})

// Fixed returns a model that always answers a and b, regardless of the features.
func Fixed(a Search, b Squeeze) *Model {
	m := newModel(fmt.Sprintf("always %v, %v", a, b))
	for s := range NumSensitivities {
		m.search[s], m.column[s] = constant(int(a)), constant(int(b))
	}
	return m
}

// Search selects where to look for copies of a changed run.
func (m *Model) Search(s Sensitivity, x *Run) Search { return Search(m.search[s].Answer(x[:])) }

// Squeeze selects the compressor for a column.
func (m *Model) Squeeze(s Sensitivity, x *Column) Squeeze { return Squeeze(m.column[s].Answer(x[:])) }

// ExplainSearch explains the answer of Search by listing the comparisons that led to it.
func (m *Model) ExplainSearch(s Sensitivity, x *Run) []string {
	return m.search[s].Path(&SearchQuestion, x[:])
}

// trees returns the trees for question q.
func (m *Model) trees(q *Question) *[NumSensitivities]*Tree {
	switch q {
	case &SearchQuestion:
		return &m.search
	case &ClassQuestion:
		return &m.class
	case &SizeQuestion:
		return &m.size
	}
	return &m.column
}

// modelFile is the JSON form of a Model.
type modelFile struct {
	Format  string                         `json:"format"`
	Version int                            `json:"version"`
	Name    string                         `json:"name"`
	Trees   map[string]map[string][]asNode `json:"trees"` // by question and sensitivity
}

const modelFormat = "weir-model"

// asNode is the JSON form of a node. It refers to features and answers by name instead of by index.
type asNode struct {
	Feature string  `json:"feature,omitempty"`
	Below   float32 `json:"below,omitempty"`
	Less    int     `json:"less,omitempty"`
	More    int     `json:"more,omitempty"`
	Answer  string  `json:"answer,omitempty"`
}

// Load reads a model file.
func Load(path string) (*Model, error) {
	f, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if f.Size() > maxModelBytes {
		return nil, fmt.Errorf("model %s has %d bytes, at most %d are read", path, f.Size(), maxModelBytes)
	}

	b, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}

	m, err := Parse(b)
	if err != nil {
		return nil, fmt.Errorf("model %s: %w", path, err)
	}
	return m, nil
}

// Parse decodes a model file. It rejects names that this build does not know and trees with cycles.
// A file without trees for tags gets the embedded ones.
func Parse(b []byte) (*Model, error) { return parse(b, newModel("")) }

// parse decodes a model file into m. The file may omit the questions for which m has trees.
func parse(b []byte, m *Model) (*Model, error) {
	var f modelFile
	d := json.NewDecoder(bytes.NewReader(b))
	d.DisallowUnknownFields()

	if err := d.Decode(&f); err != nil {
		return nil, err
	}
	if f.Format != modelFormat || f.Version < oldestModel || f.Version > ModelVersion {
		return nil, fmt.Errorf("format %q version %d, this build reads %q versions %d to %d", f.Format, f.Version, modelFormat, oldestModel, ModelVersion)
	}

	m.Name = f.Name

	for _, q := range Questions {
		if f.Trees[q.Name] == nil && m.trees(q)[Balanced] != nil {
			continue
		}
		for s := range NumSensitivities {
			t, err := toTree(q, f.Trees[q.Name][s.String()])
			if err != nil {
				return nil, fmt.Errorf("question %s, %v: %w", q.Name, s, err)
			}
			m.trees(q)[s] = t
		}
	}

	return m, nil
}

func toTree(q *Question, list []asNode) (*Tree, error) {
	t := &Tree{}
	for i, x := range list {
		n := node{feature: -1}
		if x.Feature != "" {
			if n.feature = slices.Index(q.Features, x.Feature); n.feature < 0 {
				return nil, fmt.Errorf("node %d: no feature is called %q", i, x.Feature)
			}
			n.limit, n.less, n.more = x.Below, x.Less, x.More
		} else if n.answer = slices.Index(q.Answers, x.Answer); n.answer < 0 {
			return nil, fmt.Errorf("node %d: no answer is called %q", i, x.Answer)
		}
		t.nodes = append(t.nodes, n)
	}

	return t, t.check(q)
}

// MarshalJSON implements json.Marshaler. Its output is a model file.
func (m *Model) MarshalJSON() ([]byte, error) {
	f := modelFile{
		Format:  modelFormat,
		Version: ModelVersion,
		Name:    m.Name,
		Trees:   make(map[string]map[string][]asNode),
	}

	for _, q := range Questions {
		f.Trees[q.Name] = make(map[string][]asNode)

		for s := range NumSensitivities {
			var list []asNode
			for _, n := range m.trees(q)[s].nodes {
				if n.feature < 0 {
					list = append(list, asNode{Answer: q.Answers[n.answer]})
					continue
				}
				list = append(list, asNode{Feature: q.Features[n.feature], Below: n.limit, Less: n.less, More: n.more})
			}
			f.Trees[q.Name][s.String()] = list
		}
	}

	return json.Marshal(f)
}
