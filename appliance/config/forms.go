package config

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/weirstor/weir/admin/rules"
	"github.com/weirstor/weir/admin/strict"
)

var listIndex = regexp.MustCompile(`\.\d+`)

// listsOfMappings are the keys whose single entry must be put into a list early, so that its own
// values are normalized too.
var listsOfMappings = []string{"groups", "volumes", "disks", "alerts.smtp", "alerts.webhooks"}

// normalize rewrites an unambiguous alternative spelling of a value into the form that its field
// parses. It leaves other values for the decoder to reject.
func normalize(path string, n *yaml.Node) {
	key := strings.ReplaceAll(listIndex.ReplaceAllString(path, "[]"), "<<.", "")
	if key == "disk_places" && n.Kind != yaml.MappingNode && len(n.Content) == 0 && (n.Value == "" || n.ShortTag() == "!!null") {
		n.SetString(Off) // an empty list must not mean that no list is configured
	}
	if n.ShortTag() == "!!null" {
		return
	}

	key = strings.TrimPrefix(key, "groups[].") // a group's settings have the forms of the top level
	if n.Kind == yaml.MappingNode && slices.Contains(listsOfMappings, key) {
		only := *n
		*n = yaml.Node{Kind: yaml.SequenceNode, Line: n.Line, Content: []*yaml.Node{&only}}
	}

	switch key {
	case "volumes", "providers", "hosts", "groups", "proxies":
		toList(n, strings.Split(n.Value, ","))
	case "disks", "disk_places", "volume_hosts", "alerts.smtp[].to": // a path, a rule or a name may contain a comma
		if !strings.Contains(n.Value, ",") {
			toList(n, []string{n.Value})
		}
	case "volumes[]":
		toWord(n, "name", "size", "block_size")
	case "disks[]":
		toWord(n, "volume", "kind", "place", "node", "policy")
	case "nbd", "iscsi", "iscsi_portals":
		toCommas(n)
		rewrite(n, offWord)
	case "admin", "listen", "serve_nbd", "serve_iscsi", "disk_places[]":
		rewrite(n, offWord)
	case "admin_tls", "nbd_tls", "lending", "writes", "sensitivity", "disks[].kind", "disks[].policy", "alerts.smtp[].tls":
		rewrite(n, keyword)
	case "volumes[].block_size", "alerts.rules.scrambled.limit":
		rewrite(n, inBytes)
	case "alerts.rules.lag.limit":
		rewrite(n, inSeconds)
	}

	if slices.ContainsFunc(rules.All, func(r rules.Rule) bool { return r.Fraction && path == limitKey(r) }) {
		rewrite(n, asFraction)
	}
}

func rewrite(n *yaml.Node, f func(string) string) {
	if v := f(n.Value); n.Kind == yaml.ScalarNode && v != n.Value {
		n.SetString(v)
	}
}

// toList replaces the scalar n with a sequence of items.
func toList(n *yaml.Node, items []string) {
	if n.Kind != yaml.ScalarNode {
		return
	}

	*n = yaml.Node{Kind: yaml.SequenceNode, Line: n.Line}

	for _, s := range items {
		n.Content = append(n.Content, &yaml.Node{
			Kind:  yaml.ScalarNode,
			Tag:   "!!str",
			Value: strings.TrimSpace(s),
			Line:  n.Line,
		})
	}
}

// toCommas replaces a sequence of scalars with one comma-separated scalar.
func toCommas(n *yaml.Node) {
	if n.Kind != yaml.SequenceNode {
		return
	}
	var items []string
	for _, s := range n.Content {
		if s.Kind != yaml.ScalarNode {
			return
		}
		items = append(items, s.Value)
	}
	*n = yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: strings.Join(items, ","), Line: n.Line}
}

// toWord rewrites "web: 20G", which YAML parses as a mapping, to the scalar "web:20G", unless "web"
// is one of keys.
func toWord(n *yaml.Node, keys ...string) {
	if n.Kind == yaml.MappingNode && len(n.Content) == 2 && n.Content[1].Kind == yaml.ScalarNode && !slices.Contains(keys, n.Content[0].Value) {
		*n = yaml.Node{
			Kind:  yaml.ScalarNode,
			Tag:   "!!str",
			Value: n.Content[0].Value + ":" + n.Content[1].Value,
			Line:  n.Line,
		}
	}
}

func offWord(s string) string {
	if on, ok := strict.Bool(s); ok && !on {
		return Off
	}
	return s
}

func keyword(s string) string {
	if on, ok := strict.Bool(s); ok {
		return Switch(on).String()
	}
	return strings.ToLower(s)
}

func inBytes(s string) string {
	if size, err := ParseSize(s); err == nil {
		return strconv.FormatInt(int64(size), 10)
	}
	return s
}

func inSeconds(s string) string {
	if d, err := ParseDuration(s); err == nil {
		return strconv.FormatFloat(time.Duration(d).Seconds(), 'f', -1, 64)
	}
	return s
}

// asFraction rewrites 95% and 95 to 0.95. It leaves a number between 1 and 10 unchanged, because
// that may be meant as a fraction that is never reached.
func asFraction(s string) string {
	number, percent := strings.CutSuffix(s, "%")
	if f, err := strconv.ParseFloat(strings.TrimSpace(number), 64); err == nil && (percent || f >= 10 && f <= 100) {
		return strconv.FormatFloat(f/100, 'f', -1, 64)
	}
	return s
}
