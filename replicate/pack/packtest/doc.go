// Package packtest builds packs from arbitrary frames, for tests.
package packtest
