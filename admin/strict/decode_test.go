package strict

import (
	"reflect"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

type server struct {
	Host string   `yaml:"host"`
	Port int      `yaml:"port"`
	To   []string `yaml:"to"`
}

type Output struct {
	Verbose bool `yaml:"verbose"`
}

type settings struct {
	LogBudget string            `yaml:"log_budget"`
	Servers   []server          `yaml:"servers"`
	Best      *server           `yaml:"best"`
	Share     *float64          `yaml:"share"`
	Notes     map[string]string `yaml:"notes,omitempty"`
	Rest      yaml.Node         `yaml:"rest"`
	Output    `yaml:",inline"`
	Inner     int `yaml:"-"`
}

func TestDecode(t *testing.T) {
	share := 1.0

	got := settings{LogBudget: "kept"}
	err := Decode([]byte(`
servers:
  - &a {host: x, port: 0x10, to: [1, b]}
  - *a
best:
  <<: *a
  host: y
share: 1
notes: {a: 1}
rest: {what: ever}
verbose: true
`), &got)
	if err != nil {
		t.Fatal(err)
	}

	got.Rest = yaml.Node{}

	x := server{"x", 16, []string{"1", "b"}}
	want := settings{
		LogBudget: "kept",
		Servers:   []server{x, x},
		Best:      &server{"y", 16, []string{"1", "b"}},
		Share:     &share,
		Notes:     map[string]string{"a": "1"},
		Output:    Output{true},
	}

	if !reflect.DeepEqual(got, want) {
		t.Errorf("read %+v\nwant %+v", got, want)
	}

	for _, empty := range []string{"", "\n", "# nothing\n", "servers:\n"} {
		if err := Decode([]byte(empty), &settings{}); err != nil {
			t.Errorf("%q: %v", empty, err)
		}
	}
}

func TestOneValueForAList(t *testing.T) {
	var got settings
	if err := Decode([]byte("servers: {to: &a x, host: *a}\nbest: {to: *a}"), &got); err != nil {
		t.Fatal(err)
	}
	want := settings{Servers: []server{{"x", 0, []string{"x"}}}, Best: &server{"", 0, []string{"x"}}}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("read %+v\nwant %+v", got, want)
	}
}

// Existing files may use forms that YAML 1.2 forbids or reads differently. Version 4 of the library
// fails each case, even with its defaults for version 3.
func TestLenientSyntax(t *testing.T) {
	for text, want := range map[string]server{
		"to: [a]# no space before the comment": {To: []string{"a"}},
		`host: "it\'s"`:                        {Host: "it's"},
		"to: [fd00::, a]":                      {To: []string{"fd00::", "a"}},
		"{host: fd00::}":                       {Host: "fd00::"},
	} {
		var got server
		if err := Decode([]byte(text), &got); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: read %+v (%v), want %+v", text, got, err, want)
		}
	}
}

func TestMisfits(t *testing.T) {
	const keys = `"xyz" is not known here; there is best, log_budget, notes, rest, servers, share, verbose`
	for text, want := range map[string]string{
		"xyz: 1":                       "line 1: " + keys,
		"server: 1":                    `line 1: "server" is not known here; is "servers" meant?`,
		"\nlog-budget: 1G":             `line 2: "log-budget" is not known here; is "log_budget" meant?`,
		"inner: 1\nverbos: 1":          "line 1: \"inner\" is not known here; there is best, log_budget, notes, rest, servers, share, verbose\nline 2: \"verbos\" is not known here; is \"verbose\" meant?",
		"servers: x":                   "line 1: servers: want keys with values: host, port, to",
		"best:\n  to: a, b":            "line 2: to: want a list, such as [a, b]",
		"best:\n  to: ''":              "line 2: to: want a list, such as [a, b]",
		"servers: [x]":                 "line 1: servers: want keys with values: host, port, to",
		"best:\n  port: http":          `line 2: port: want a whole number, not "http"`,
		"best:\n  prt: 1":              `line 2: "prt" is not known here; there is host, port, to`,
		"share: much":                  `line 1: share: want a number, not "much"`,
		"verbose: 7":                   `line 1: verbose: want true or false, not "7"`,
		"log_budget: [1]":              "line 1: log_budget: want one value",
		"notes: 1":                     "line 1: notes: want names with values",
		"- 1":                          "line 1: the file: want keys with values: best, log_budget, notes, rest, servers, share, verbose",
		"verbose: true\n---\nrest: 1":  "line 2: more than one document",
		"servers: &a [*a]":             "line 1: servers: want keys with values: host, port, to",
		"verbose: true\nverbose: true": `line 2: mapping key "verbose" already defined at line 1`,
	} {
		if err := Decode([]byte(text), &settings{}); err == nil || err.Error() != want {
			t.Errorf("%q:\n%v\nwant:\n%s", text, err, want)
		}
	}
}

func TestSyntaxErrorHasLineAndHint(t *testing.T) {
	err := Decode([]byte("share:\n\tverbose: true"), &settings{})
	if err == nil || !strings.Contains(err.Error(), "line 2") || !strings.Contains(err.Error(), "tabs") {
		t.Errorf("%v, want the line and the hint", err)
	}
}
