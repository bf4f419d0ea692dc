// Package docs embeds the operator's manual, so that a daemon can show it without internet access.
// The developers' manual in the directory dev is only in the source tree.
package docs

import "embed"

// Manual holds the Markdown pages, under the paths that they have in this directory.
//
//go:embed *.md guide/*.md reference/*.md runbooks/*.md
var Manual embed.FS
