package noshell

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

func TestAdvice(t *testing.T) {
	const events = "On an appliance, open the page Events instead."
	for _, c := range []struct{ rule, advice, want string }{
		{api.RuleHealth, "", ""},
		{"", api.Steps(api.Step("run on gateway a", "weir events"), "then wait"), "run on gateway a:\n  weir events\n" + events + "\nthen wait"},
		{"", api.Step("run", "weir job list", "weir job cancel 1"), "run:\n  weir job list\n  weir job cancel 1\nOn an appliance, open the page Jobs instead."},
		{api.RuleCapacity, api.Step("run", "weir clone list"), "run:\n  weir clone list\n" + growthNote + "\n" + RemoteNote},
		{"", api.Step("stop it", "virsh destroy web"), "stop it:\n  virsh destroy web"},
		{"", api.Step("attach it", "weir volume attach web --stay"), "attach it:\n  weir volume attach web --stay"},
		{"", api.Step("then", "weir failback web --cancel"), "then:\n  weir failback web --cancel\n" + RemoteNote},
		{"", api.Step("then", "weir provider recover --force"),
			"then:\n  weir provider recover --force\nOn an appliance, use “Recover from this node” on the page System of that node instead."},
		{"", api.Step("then", "weir group lock main 1 --shorten"), "then:\n  weir group lock main 1 --shorten\n" + byGrowth.Text},
		{"", "start with --replication on", "start with --replication on\n" + flagNote},
		{api.RuleCapacity, "free space on it", "free space on it\n" + growthNote},
	} {
		got := Advice(c.rule, c.advice)
		if again := Advice(c.rule, got); got != c.want || again != c.want {
			t.Errorf("%q becomes %q and then %q, want %q", c.advice, got, again, c.want)
		}
	}
}

func TestWaysAreSentences(t *testing.T) {
	sentence := regexp.MustCompile(`^(On an?|An) .*appliance.*\.$|^An appliance .*\.$`)
	for _, way := range slices.AppendSeq(slices.Collect(maps.Values(buttons)), maps.Values(replaced)) {
		if !sentence.MatchString(way.Text) {
			t.Errorf("%q is not a sentence that says that it applies to an appliance", way.Text)
		}
	}
}

func TestNamedControlsExist(t *testing.T) {
	names, _ := filepath.Glob("../web/templates/*.html")
	var console strings.Builder
	for _, name := range names {
		b, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		console.Write(b)
	}

	ways := slices.AppendSeq(slices.Collect(maps.Values(buttons)), maps.Values(replaced))
	quoted := regexp.MustCompile(`“(.*?)”`)
	for _, way := range append(ways, Way{RemoteNote, CommandsPath}, Way{growthNote, byGrowth.Link}) {
		for _, label := range quoted.FindAllStringSubmatch(way.Text, -1) {
			if !strings.Contains(console.String(), ">"+label[1]) {
				t.Errorf("no page has the label %s", label[0])
			}
		}

		page, id, found := strings.Cut(way.Link, "#")
		if file, inManual := strings.CutPrefix(page, api.ManualPath); inManual {
			if _, err := os.Stat(filepath.Join("../../docs", file)); err != nil {
				t.Error(err)
			}
		} else if found && !strings.Contains(console.String(), `id="`+id+`"`) {
			t.Errorf("no page has the target of %s", way.Link)
		}
	}
}
