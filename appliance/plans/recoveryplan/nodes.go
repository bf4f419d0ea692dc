package recoveryplan

import (
	"fmt"

	"go.yaml.in/yaml/v3"

	"github.com/weirstor/weir/admin/strict"
)

// expandShortForms rewrites what people write for one item to the general form: a step of one
// machine, a machine that is only a group, a single check or weekday, and a drill that is only a
// time. It also bounds the work that aliases can cause.
func expandShortForms(root *yaml.Node) error {
	if merge := slot(root, "<<"); merge != nil {
		return fmt.Errorf("line %d: << can be used only within a machine", (*merge).Line)
	}

	if drill := slot(root, "drill"); drill != nil {
		if on, isSwitch := strict.Bool((*drill).Value); isSwitch && !on {
			*drill = &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!null"}
		}
		toMapping(drill, "at")
		toList(slot(*drill, "on"))
	}

	toList(slot(root, "exclude"))
	toList(slot(root, "steps"))
	steps := child(root, "steps")
	if steps == nil || steps.Kind != yaml.SequenceNode {
		return nil
	}

	machines := 0
	for i := range steps.Content {
		toList(&steps.Content[i])
		step := steps.Content[i]
		if len(step.Content) == 0 {
			return fmt.Errorf("line %d: step %d has no machine", step.Line, i+1)
		}

		for j := range step.Content {
			toMapping(&step.Content[j], "group")
			m := step.Content[j]
			if isNull(m) {
				return fmt.Errorf("line %d: step %d has an empty entry", m.Line, i+1)
			}
			if machines++; machines > MachinesMax {
				return fmt.Errorf("line %d: the plan has more than %d machines; divide it into several plans", m.Line, MachinesMax)
			}
			toList(slot(m, "check"))
			toList(slot(m, "others"))
		}
	}

	return nil
}

func isNull(n *yaml.Node) bool { return n.ShortTag() == "!!null" }

func resolved(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

// slot returns the place of the value of key in the mapping n, or nil.
func slot(n *yaml.Node, key string) **yaml.Node {
	if n = resolved(n); n.Kind != yaml.MappingNode {
		return nil
	}
	for i := 0; i+1 < len(n.Content); i += 2 {
		if n.Content[i].Value == key {
			return &n.Content[i+1]
		}
	}
	return nil
}

// child returns the value of key in the mapping n, or nil.
func child(n *yaml.Node, key string) *yaml.Node {
	if at := slot(n, key); at != nil {
		return resolved(*at)
	}
	return nil
}

// toList puts a value that is not a list into one. at may be nil.
func toList(at **yaml.Node) {
	if at == nil {
		return
	}
	if *at = resolved(*at); (*at).Kind != yaml.SequenceNode && !isNull(*at) {
		*at = &yaml.Node{Kind: yaml.SequenceNode, Line: (*at).Line, Content: []*yaml.Node{*at}}
	}
}

// toMapping makes a scalar the value of key in a new mapping.
func toMapping(at **yaml.Node, key string) {
	if *at = resolved(*at); (*at).Kind == yaml.ScalarNode && !isNull(*at) {
		line := (*at).Line
		*at = &yaml.Node{
			Kind:    yaml.MappingNode,
			Line:    line,
			Content: []*yaml.Node{{Kind: yaml.ScalarNode, Line: line, Value: key}, *at},
		}
	}
}
