package importer

import "context"

// Open is short for Options.Open.
func Open(ctx context.Context, place, format string, others bool) (Source, error) {
	return Options{Format: format, Others: others}.Open(ctx, place)
}
