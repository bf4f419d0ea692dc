package web

// sensitivity describes an encoding setting. Its measured cost is in docs/reference/sizing.md,
// "Packaging effort".
type sensitivity struct {
	Name  string
	About string
}

// sensitivities lists the settings, the cheapest in processor time first.
func sensitivities() []sensitivity {
	return []sensitivity{
		{"fast", "Uses the least processor time, and sends the most data. Suits a fast link."},
		{"balanced", "The default. Works harder when the link is the bottleneck, and less hard when the processor is."},
		{"thorough", "Uses the most processor time to send as little data as possible. Suits a slow link."},
	}
}
