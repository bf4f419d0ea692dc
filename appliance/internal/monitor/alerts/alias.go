package alerts

import "time"

// Messages returns the messages for the changes that Notifications returned. A change of a rule
// with an alias is sent a second time under the alias. The alias is also the name of a rule of its
// own, so it is only reported as resolved when neither rule fires for the subject.
func (e *Engine) Messages(system string, now time.Time, told []Change) (out []Message) {
	for _, c := range told {
		m := MessageOf(system, now, c)
		if c.Status == StatusResolved && e.reportedAs(m.Rule, m.Subject) {
			continue
		}
		out = append(out, m)
		if alias := c.Alert.Rule.Alias; alias != "" && (c.Status == StatusFiring || !e.reportedAs(alias, m.Subject)) {
			m.Rule, m.AliasOf = alias, m.Rule
			out = append(out, m)
		}
	}

	return out
}

// reportedAs reports whether receivers know of an alert for subject that still fires and has name
// as its rule or alias.
func (e *Engine) reportedAs(name, subject string) bool {
	for k, a := range e.open {
		if k.subject == subject && a.Told && (k.rule == name || a.Rule.Alias == name) {
			return true
		}
	}
	return false
}
