// Package docs embeds the manual, so that a daemon can show it without internet access.
package docs

import "embed"

// Manual holds the Markdown pages, under the paths that they have in this directory.
//
//go:embed *.md guide/*.md reference/*.md runbooks/*.md decisions/*.md formats/*.md
var Manual embed.FS
