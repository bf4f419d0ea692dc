package replicate

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/chain"
)

// letterVolumes is the content of volumes that have a letter for each block. The first byte of a
// volume's ID is its index.
type letterVolumes struct {
	Content
	volumes []string
}

func letterBlock(c byte) []byte {
	if c == '.' {
		c = 0
	}
	return bytes.Repeat([]byte{c}, leaf.BlockSize)
}

func (l letterVolumes) Leaves(_ context.Context, _ ident.Point, v ident.VolumeID, scheme leaf.Scheme, first uint64, count int) (out []leaf.Leaf, _ error) {
	for i, c := range []byte(l.volumes[v.UUID[0]][first:][:count]) {
		out = append(out, scheme.Of(int64(first)+int64(i), letterBlock(c)))
	}
	return out, nil
}

func TestCheckSwapped(t *testing.T) {
	for _, c := range []struct {
		what           string
		volumes, disks []string
		swapped        bool
	}{
		{"changed since", []string{"abcd", "efgh"}, []string{"axxx", "xxxh"}, false},
		{"swapped and changed", []string{"abcd", "efgh"}, []string{"xxxh", "axxx"}, true},
		{"copies of one template, swapped", []string{"ttta", "tttb"}, []string{"tttb", "ttta"}, true},
		{"equal volumes", []string{"tttt", "tttt"}, []string{"tttx", "ttty"}, false},
		{"swapped with an empty volume", []string{"abcd", "...."}, []string{"....", "abcd"}, true},
		{"one is trimmed", []string{"abcd", "e..."}, []string{"a...", "x..."}, false},
		{"one is copied over the other", []string{"abcd", "efgh"}, []string{"efgh", "efgh"}, false},
		{"both are rewritten", []string{"abcd", "efgh"}, []string{"xxxx", "yyyy"}, false},
		{"three in a circle", []string{"aaaa", "bbbb", "cccc"}, []string{"bbbb", "cccc", "aaaa"}, true},
	} {
		var volumes []chain.VolumeState
		var images []chain.Image
		paths, dir := map[string]string{}, t.TempDir()
		for i, disk := range c.disks {
			name, content := string(rune('A'+i)), []byte(nil)
			for _, letter := range []byte(disk) {
				content = append(content, letterBlock(letter)...)
			}

			paths[name] = filepath.Join(dir, name)
			if err := os.WriteFile(paths[name], content, 0o600); err != nil {
				t.Fatal(err)
			}

			volumes = append(volumes, chain.VolumeState{
				Volume: ident.VolumeID{UUID: ident.UUID{byte(i)}},
				Name:   name,
				Size:   int64(len(content)),
			})

			images = append(images, chain.Image{Name: name, Size: int64(len(content))})
		}

		err := CheckSwapped(t.Context(), letterVolumes{volumes: c.volumes}, ident.Point{}, volumes, images, paths)
		if errors.Is(err, intercept.ErrImage) != c.swapped || !c.swapped && err != nil {
			t.Errorf("%s: %v", c.what, err)
		}
	}
}
