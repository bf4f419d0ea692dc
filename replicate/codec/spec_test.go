package codec

import (
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/replicate/codec/deflate"
	"github.com/weirstor/weir/replicate/codec/tight"
	"github.com/weirstor/weir/replicate/pack"
)

// TestSpecification checks the tables of docs/dev/formats/pack.md against the code.
func TestSpecification(t *testing.T) {
	b, err := os.ReadFile("../../docs/dev/formats/pack.md")
	if err != nil {
		t.Fatal(err)
	}

	spec := string(b)
	for name, want := range map[string]int64{
		"pack.MaxBytes": pack.MaxBytes, "pack.HeaderBytes": pack.HeaderBytes, "pack.FrameHeadBytes": pack.FrameHeadBytes,
		"pack.Version": pack.Version, "pack.ShortHeadBytes": pack.ShortHeadBytes, "tight.BytesMax": tight.BytesMax, "pack.Wire": int64(pack.Wire), "pack.Store": int64(pack.Store),
		"pack.AlgSHA256": pack.AlgSHA256, "codec.FrameType": FrameType, "codec.MaxColumnBytes": MaxColumnBytes,
		"codec.MaxSegmentBytes": MaxSegmentBytes, "codec.MaxSegmentZero": MaxSegmentZero, "codec.MaxVolumes": MaxVolumes, "codec.MaxRepeat": MaxRepeat, "codec.MaxInnerBytes": MaxInnerBytes, "codec.MaxInnerRatio": MaxInnerRatio,
		"pack.Bulk": int64(pack.Bulk), "pack.BulkFramesMax": pack.BulkFramesMax,
		"codec.MaxOffset": MaxOffset, "deflate.MaxSteps": deflate.MaxSteps, "deflate.MaxMargin": deflate.MaxMargin,
	} {
		row := regexp.MustCompile("(?m)^\\| `" + regexp.QuoteMeta(name) + "` \\| (\\d+) \\|$").FindStringSubmatch(spec)
		if row == nil {
			t.Errorf("%s is not in the table", name)
		} else if got, _ := strconv.ParseInt(row[1], 10, 64); got != want {
			t.Errorf("%s is %d there, %d in the code", name, got, want)
		}
	}

	_, ops, _ := strings.Cut(spec, "A token is its literal")
	ops, _, _ = strings.Cut(ops, "### 2.5")
	if n := len(regexp.MustCompile(`(?m)^\| \d+ \| `).FindAllString(ops, -1)); n != numOps {
		t.Errorf("%d ops are specified, %d in the code", n, numOps)
	}

	for c := range classify.Class(classify.NumClasses) {
		if !strings.Contains(spec, strconv.Itoa(int(c))+" "+c.String()) {
			t.Errorf("class %d %v is not in the specification", c, c)
		}
	}
}
