package engine

// Question describes a decision that a tree makes: the names of its input features and of its
// possible answers, in index order.
type Question struct {
	Name     string
	Features []string
	Answers  []string
}

// Search selects where the encoder looks for copies. Each level includes the levels before it.
type Search uint8

const (
	SearchPlain Search = iota // old content of the same address, and zeroes
	SearchNear                // recently used source locations, and blocks written earlier in the epoch
	SearchIndex               // the index of earlier content
	SearchInner               // the inside of deflate streams
	NumSearch
)

func (s Search) String() string { return SearchQuestion.Answers[s] }

// Run holds the features of a changed run, which is a contiguous range of changed blocks.
type Run [NumRunFeatures]float32

// Features of a changed run.
const (
	RunClass    = iota // classify.Class
	RunRegion          // classify.Region of its first byte
	RunLength          // log2 of its length in bytes
	RunChanged         // fraction of its bytes that differ from the old content at the same address
	RunFresh           // fraction of its leaf blocks that were zero before
	RunRepeated        // fraction of its leaf blocks that occurred earlier in the epoch
	RunEntropy         // entropy of a sample in bits per byte, 0 to 8
	RunKnown           // fraction of a few sampled positions that are in the index; -1 if too short to sample
	RunStreams         // deflate stream headers per KiB of the sample
	RunIndexed         // fraction of bytes that the index matched in recent runs of the volume
	RunNear            // the same for recently used source locations
	RunInner           // the same for deflate streams
	RunEpoch           // log2 of the bytes of leaf blocks that the epoch wrote
	NumRunFeatures
)

// SearchQuestion is asked for each changed run.
var SearchQuestion = Question{
	Name: "search",
	Features: []string{"class", "region", "length", "changed", "fresh", "repeated", "entropy", "known", "streams",
		"indexed-lately", "near-lately", "inner-lately", "epoch"},
	Answers: []string{"plain", "near", "index", "inner"},
}

// Squeeze is how a column is compressed.
type Squeeze uint8

const (
	SqueezeNone        Squeeze = iota
	SqueezeS2                  // S2, for speed
	SqueezeSplit               // S2, split into streams that are Huffman coded
	SqueezeSplitBetter         // the same, with a more thorough search for matches
	SqueezeLow                 // zstd, fastest
	SqueezeNormal              // zstd, default
	SqueezeHigh                // zstd, better
	SqueezeMost                // zstd, best
	NumSqueeze
)

func (s Squeeze) String() string { return SqueezeQuestion.Answers[s] }

// Column holds the features of one column of a frame.
type Column [NumColumnFeatures]float32

// Features of a column.
const (
	ColumnKind    = iota // the column's number in the pack format
	ColumnLength         // log2 of its length in bytes
	ColumnDone           // log2 of the estimated total bytes that the epoch will compress
	ColumnEntropy        // entropy of a sample in bits per byte, 0 to 8
	ColumnRatio          // compression ratio of S2 on a sample; 1 means no gain
	NumColumnFeatures
)

// SqueezeQuestion is asked for each column of a frame.
var SqueezeQuestion = Question{
	Name:     "squeeze",
	Features: []string{"column", "length", "done", "entropy", "ratio"},
	Answers:  []string{"none", "s2", "s2-huffman", "s2-better-huffman", "zstd-1", "zstd-3", "zstd-7", "zstd-11"},
}

// Questions lists all questions.
var Questions = [...]*Question{&SearchQuestion, &SqueezeQuestion, &ClassQuestion, &SizeQuestion}
