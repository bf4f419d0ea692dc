package engine

import (
	"encoding/json"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// samples returns synthetic samples in which searching pays for runs that the index knows, and a
// deeper search pays for long streams.
func samples(rnd *rand.Rand, n int) (runs, columns []Sample) {
	for range n {
		x := Run{RunKnown: rnd.Float32(), RunStreams: rnd.Float32(), RunLength: 12 + 8*rnd.Float32(), RunEpoch: 26}
		out := []Outcome{{4000, 1000}, {4000, 2000}, {4000, 9000}, {4000, 400000}}
		if x[RunKnown] > 0.5 {
			out[SearchIndex].Bytes, out[SearchInner].Bytes = 40, 40
		}
		if x[RunStreams] > 0.75 {
			out[SearchInner].Bytes = 10
		}

		runs = append(runs, Sample{Features: x[:], Outcomes: out})
		c := Column{ColumnRatio: rnd.Float32(), ColumnLength: 16, ColumnDone: 24}
		size := int64(65536 * c[ColumnRatio])
		columns = append(columns, Sample{
			Features: c[:],
			Outcomes: []Outcome{
				{65536, 0}, {size, 100000}, {size, 200000}, {size, 250000}, {size - size/8, 300000}, {size - size/7, 400000}, {size - size/6, 900000}, {size - size/5, 60000000},
			},
		})
	}

	return runs, columns
}

func TestLearn(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 1))
	runs, columns := samples(rnd, 2000)
	m := Train("test", runs, columns)
	for _, c := range []struct {
		known, streams float32
		s              Sensitivity
		want           Search
	}{
		{0.2, 0.2, Balanced, SearchPlain}, {0.9, 0.2, Balanced, SearchIndex}, {0.2, 0.9, Thorough, SearchInner},
		{0.2, 0.9, Fast, SearchPlain}, {0.9, 0.2, Fast, SearchIndex},
	} {
		x := Run{RunKnown: c.known, RunStreams: c.streams, RunLength: 14, RunEpoch: 26}
		if got := m.Search(c.s, &x); got != c.want {
			t.Errorf("known %v, streams %v, %v: %v, want %v; %v", c.known, c.streams, c.s, got, c.want, m.ExplainSearch(c.s, &x))
		}
	}

	text, dull := Column{
		ColumnRatio:  0.3,
		ColumnLength: 16,
		ColumnDone:   24,
	}, Column{
		ColumnRatio:  0.999,
		ColumnLength: 16,
		ColumnDone:   24,
	}

	if got := m.Squeeze(Fast, &text); got != SqueezeS2 {
		t.Errorf("text, fast: %v", got)
	}
	if got := m.Squeeze(Thorough, &text); got <= SqueezeS2 {
		t.Errorf("text, thorough: %v", got)
	}
	if got := m.Squeeze(Fast, &dull); got == SqueezeMost {
		t.Errorf("dull, fast: %v", got)
	}
}

// Training twice on the same samples gives the same model, which survives a round trip through its
// file.
func TestLearnTwice(t *testing.T) {
	var files [2][]byte
	for i := range files {
		runs, columns := samples(rand.New(rand.NewPCG(1, 1)), 500)
		b, err := json.Marshal(Train("test", runs, columns))
		if err != nil {
			t.Fatal(err)
		}
		files[i] = b
	}

	if string(files[0]) != string(files[1]) {
		t.Errorf("learned\n%s\nthen\n%s", files[0], files[1])
	}

	m, err := Parse(files[0])
	if err != nil {
		t.Fatal(err)
	}

	again, err := json.Marshal(m)
	if err != nil || string(again) != string(files[0]) {
		t.Errorf("read as\n%s\nwritten as\n%s, %v", files[0], again, err)
	}
}

// TestShipped loads the embedded model. Every path through it must give a valid answer.
func TestShipped(t *testing.T) {
	m := Shipped()
	rapid.Check(t, func(t *rapid.T) {
		var x Run
		for i := range x {
			x[i] = rapid.Float32().Draw(t, SearchQuestion.Features[i])
		}

		var c Column
		for i := range c {
			c[i] = rapid.Float32().Draw(t, SqueezeQuestion.Features[i])
		}

		for s := range NumSensitivities {
			if m.Search(s, &x) >= NumSearch || m.Squeeze(s, &c) >= NumSqueeze {
				t.Fatalf("%v: %v, %v", s, m.Search(s, &x), m.Squeeze(s, &c))
			}
		}
	})
}

func TestQuestions(t *testing.T) {
	if len(SearchQuestion.Features) != NumRunFeatures || len(SearchQuestion.Answers) != int(NumSearch) ||
		len(SqueezeQuestion.Features) != NumColumnFeatures || len(SqueezeQuestion.Answers) != int(NumSqueeze) ||
		len(ClassQuestion.Features) != NumWriteFeatures || len(SizeQuestion.Answers) != len(sizeRatios) {
		t.Error("a feature or an answer has no name")
	}
}

func TestParseRefuses(t *testing.T) {
	good, err := json.Marshal(Fixed(SearchIndex, SqueezeLow))
	if err != nil {
		t.Fatal(err)
	}

	for _, c := range []struct{ name, from, to string }{
		{"another version", `"version":2`, `"version":3`},
		{"another format", `"weir-model"`, `"weir"`},
		{"an unknown key", `"name"`, `"title"`},
		{"an unknown answer", `"index"`, `"guess"`},
		{"an unknown feature", `{"answer":"index"}`, `{"feature":"moon","less":1,"more":1}`},
		{"a loop", `{"answer":"index"}`, `{"feature":"class","less":0,"more":0}`},
		{"a node that is not there", `{"answer":"index"}`, `{"feature":"class","less":1,"more":2}`},
		{"no tree", `[{"answer":"index"}]`, `[]`},
		{"cut off", `}}}`, ``},
	} {
		if _, err := Parse([]byte(strings.Replace(string(good), c.from, c.to, 1))); err == nil {
			t.Errorf("%s: accepted", c.name)
		}
	}

	path := filepath.Join(t.TempDir(), "model")
	if err := os.WriteFile(path, good, 0o600); err != nil {
		t.Fatal(err)
	}
	if m, err := Load(path); err != nil || m.Search(Balanced, &Run{}) != SearchIndex {
		t.Errorf("loaded %v", err)
	}
	if err := os.Truncate(path, maxModelBytes+1); err != nil {
		t.Fatal(err)
	}
	if _, err := Load(path); err == nil {
		t.Error("a file that is too large is read")
	}
}

func FuzzParse(f *testing.F) {
	b, err := json.Marshal(Fixed(SearchInner, SqueezeMost))
	if err != nil {
		f.Fatal(err)
	}

	f.Add(b)
	f.Add(shipped)

	f.Fuzz(func(t *testing.T, b []byte) {
		m, err := Parse(b)
		if err != nil {
			return
		}
		for s := range NumSensitivities {
			m.Search(s, &Run{})
			m.Squeeze(s, &Column{})
		}
	})
}

func BenchmarkSearch(b *testing.B) {
	m, x := Shipped(), &Run{RunKnown: 0.5, RunEntropy: 6, RunLength: 13}
	b.ReportAllocs()
	for b.Loop() {
		m.Search(Balanced, x)
	}
}

// A model file of an earlier release has no trees for tags, and gets the embedded ones.
func TestModelWithoutTags(t *testing.T) {
	var f modelFile
	if err := json.Unmarshal(shipped, &f); err != nil {
		t.Fatal(err)
	}

	delete(f.Trees, ClassQuestion.Name)
	delete(f.Trees, SizeQuestion.Name)
	b, err := json.Marshal(f)
	if err != nil {
		t.Fatal(err)
	}
	if m, err := Parse(b); err != nil || m.class != Shipped().class || m.size != Shipped().size {
		t.Errorf("the model lacks the embedded trees: %v", err)
	}
}

// The sensitivity decides the class of writes that may or may not be LargeData.
func TestSensitivityDecidesDoubtfulWrites(t *testing.T) {
	for large, want := range map[float64][NumSensitivities]bool{0.4: {Fast: true}, 0.6: {Fast: true, Balanced: true}} {
		m := Shipped().TrainWrites([]WriteSample{{Classes: [...]float64{2: 1 - large, largeData: large}, Sent: 0.25}})
		for s := range NumSensitivities {
			if class, size := m.Class(s, &Write{}), m.Size(s, &Write{}); (class == largeData) != want[s] || size != 0.25 {
				t.Errorf("%v, with a fraction of %v of LargeData: class %d, size %v", s, large, class, size)
			}
		}
	}
}
