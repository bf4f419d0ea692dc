package truth

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/weirstor/weir/classify"
)

// job is one kind of file operation, with the class that the changes in the file's blocks should
// get.
type job struct {
	name  string
	files int
	size  [2]int // range of the initial file size, in bytes
	class classify.Class
	do    func(w *work, name string) error
	trim  bool // discard the free blocks afterwards
	same  bool // the job rewrites blocks with the same content
}

// jobs run in this order, one per epoch. Blocks that they free are never written again.
var jobs = []job{
	{
		name:  "chmod",
		files: 200,
		size:  [2]int{100, 9000},
		class: classify.MetadataOnly,
		do: func(w *work, name string) error {
			return os.Chmod(w.path(name), 0o751)
		},
	},
	{
		name:  "touch",
		files: 200,
		size:  [2]int{100, 9000},
		class: classify.MetadataOnly,
		do: func(w *work, name string) error {
			now := time.Unix(1_800_000_000, 123456789)
			return os.Chtimes(w.path(name), now, now)
		},
	},
	{
		name:  "rename",
		files: 200,
		size:  [2]int{100, 9000},
		class: classify.MetadataOnly,
		do: func(w *work, name string) error {
			return os.Rename(w.path(name), w.path(name+"-with-another-name"))
		},
	},
	{
		name:  "append a line",
		files: 80,
		size:  [2]int{3000, 60000},
		class: classify.SmallData,
		do: func(w *work, name string) error {
			return w.write(name, -1, w.text(40+w.rnd.IntN(80)))
		},
	},
	{
		name:  "edit a line",
		files: 80,
		size:  [2]int{8000, 90000},
		class: classify.SmallData,
		do: func(w *work, name string) error {
			return w.write(name, int64(w.rnd.IntN(7000)), w.text(40+w.rnd.IntN(80)))
		},
	},
	{
		name:  "insert a paragraph",
		files: 60,
		size:  [2]int{9000, 40000},
		class: classify.MediumData,
		do: func(w *work, name string) error {
			b, err := os.ReadFile(w.path(name))
			if err != nil {
				return err
			}
			cut := 100 + w.rnd.IntN(len(b)-2000)
			return w.write(name, int64(cut), append(w.text(300+w.rnd.IntN(600)), b[cut:]...))
		},
	},
	{
		name:  "rewrite the same",
		files: 40,
		size:  [2]int{8000, 90000},
		class: classify.ZeroBlock,
		same:  true,
		do: func(w *work, name string) error {
			b, err := os.ReadFile(w.path(name))
			if err != nil {
				return err
			}
			return w.write(name, 0, b)
		},
	},
	{
		name:  "discard",
		files: 40,
		size:  [2]int{8000, 90000},
		class: classify.ZeroBlock,
		trim:  true,
		do: func(w *work, name string) error {
			return os.Remove(w.path(name))
		},
	},
	{
		name:  "overwrite a file",
		files: 40,
		size:  [2]int{20000, 200000},
		class: classify.LargeData,
		do: func(w *work, name string) error {
			info, err := os.Stat(w.path(name))
			if err != nil {
				return err
			}
			return w.write(name, 0, w.text(int(info.Size())))
		},
	},
	{
		name:  "replace a file",
		files: 40,
		size:  [2]int{20000, 200000},
		class: classify.LargeData,
		do: func(w *work, name string) error {
			if err := os.WriteFile(w.path(name+"~"), w.text(20000+w.rnd.IntN(180000)), 0o644); err != nil {
				return err
			}
			return os.Rename(w.path(name+"~"), w.path(name))
		},
	},
}

// names returns the names of the job's files, either before or after it has run.
func (j *job) names(after bool) (list []string) {
	for i := range j.files {
		name := fmt.Sprintf("%s/%03d", strings.ReplaceAll(j.name, " ", "-"), i)
		if after && j.name == "rename" {
			name += "-with-another-name"
		}
		list = append(list, name)
	}
	return list
}

// work writes files below dir.
type work struct {
	dir string
	rnd *rand.Rand
}

func (w *work) path(name string) string { return filepath.Join(w.dir, name) }

// prepare makes the files of all jobs.
func (w *work) prepare() error {
	for i := range jobs {
		j := &jobs[i]
		for _, name := range j.names(false) {
			if err := os.MkdirAll(filepath.Dir(w.path(name)), 0o755); err != nil {
				return err
			}
			if err := os.WriteFile(w.path(name), w.text(j.size[0]+w.rnd.IntN(j.size[1]-j.size[0])), 0o644); err != nil {
				return err
			}
		}
	}

	return nil
}

// write puts b at off of a file, or at its end when off is negative.
func (w *work) write(name string, off int64, b []byte) error {
	f, err := os.OpenFile(w.path(name), os.O_WRONLY, 0)
	if err != nil {
		return err
	}

	if off < 0 {
		if off, err = f.Seek(0, io.SeekEnd); err != nil {
			return err
		}
	}

	if _, err := f.WriteAt(b, off); err != nil {
		return err
	}
	return f.Close()
}

// words is the vocabulary of the generated text.
var words = strings.Fields(`the of and to in a is that for it as was with be by on not he his but at are this have from or had
	an they which one you were all her she there would their we him been has when who will no more if out so up said what its
	about than into them can only other time new some could these two may first then do any like my now over such our man me`)

// text returns n bytes of random lines of words and numbers.
func (w *work) text(n int) []byte {
	var b bytes.Buffer
	for line := 0; b.Len() < n; line++ {
		for range 5 + w.rnd.IntN(9) {
			b.WriteString(words[w.rnd.IntN(len(words))])
			b.WriteByte(' ')
		}
		fmt.Fprintf(&b, "%d.\n", w.rnd.IntN(100000))
	}
	return b.Bytes()[:n]
}
