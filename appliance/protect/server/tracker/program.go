package tracker

import (
	"fmt"
	"math/bits"
	"slices"

	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/btf"

	"github.com/weirstor/weir/appliance/protect/server/marks"
)

// licence applies to the generated instructions. See the package comment.
const licence = "Dual BSD/GPL"

const (
	sectorShift = 9

	// Values of enum req_op in the kernel's blk_types.h. All odd operations write.
	opMask      = 0xff
	opDiscard   = 3
	opDriverOut = 35

	wordsPerRequest = 1<<32/(64*marks.ChunkBytes) + 1 // a request has less than 4 GiB
	biosPerDiscard  = 512                             // NVMe and virtio allow 256 ranges
)

// Names of the functions of a program. They are global functions, which the verifier checks once
// instead of at each call.
const (
	markRange      = "mark_range"
	markWord       = "mark_word"
	countUnlocated = "count_unlocated"
)

// assembler generates the program for one tracepoint.
type assembler struct {
	offsets
	disks  []Disk
	layout marks.Layout
	mapFD  int
	issue  bool // for block_rq_issue and the issued bitmap; otherwise for block_rq_complete and the dirty bitmap
}

func (a assembler) program() asm.Instructions {
	return slices.Concat(a.main(), a.markRange(), a.markWord(), a.countUnlocated())
}

// main finds the disk and the ranges of a request. R6 is the request, R7 its bytes, R8 the disk's
// sectors, and R9 its first chunk.
func (a assembler) main() asm.Instructions {
	p := asm.Instructions{asm.LoadMem(asm.R6, asm.R1, 0, asm.DWord)}
	if a.issue {
		p = append(p, asm.LoadMem(asm.R7, asm.R6, a.requestBytes, asm.Word))
	} else { // a request may complete in parts, and the third argument is the size of this part
		p = append(p, asm.LoadMem(asm.R7, asm.R1, 16, asm.DWord), asm.Mov.Reg32(asm.R7, asm.R7))
	}

	p = append(p,
		asm.LoadMem(asm.R4, asm.R6, a.requestFlags, asm.Word),
		asm.And.Imm(asm.R4, opMask),
		asm.Mov.Reg(asm.R2, asm.R4),
		asm.And.Imm(asm.R2, 1),
		asm.JEq.Imm(asm.R2, 0, "return"),
		asm.LoadMem(asm.R3, asm.R6, a.requestQueue, asm.DWord),
		asm.LoadMem(asm.R3, asm.R3, a.queueDisk, asm.DWord),
		asm.LoadMem(asm.R3, asm.R3, a.diskSequence, asm.DWord),
	)

	for i, d := range a.disks {
		for _, sequence := range d.Sequences {
			p = append(p, asm.LoadImm(asm.R2, sequence, asm.DWord), asm.JEq.Reg(asm.R3, asm.R2, fmt.Sprint("disk", i)))
		}
	}

	p = append(p, asm.Ja.Label("return"))
	for i, d := range a.disks {
		first, _ := a.layout.Span(i)
		p = append(p,
			asm.LoadImm(asm.R8, d.Size>>sectorShift, asm.DWord).WithSymbol(fmt.Sprint("disk", i)),
			asm.LoadImm(asm.R9, first, asm.DWord),
			asm.Ja.Label("found"),
		)
	}

	call := asm.Instructions{asm.Mov.Reg(asm.R3, asm.R8), asm.Mov.Reg(asm.R4, asm.R9), asm.Call.Label(markRange)}
	return function("mark_request", []string{"context"}, p,
		asm.Instructions{
			asm.JEq.Imm(asm.R4, opDriverOut, "unlocated").WithSymbol("found"),
			asm.JNE.Imm(asm.R4, opDiscard, "one range"),
			asm.LoadMem(asm.R2, asm.R6, a.requestSegments, asm.Half),
			asm.JGT.Imm(asm.R2, 1, "several ranges"),
			asm.LoadMem(asm.R1, asm.R6, a.requestSector, asm.DWord).WithSymbol("one range"),
			asm.Mov.Reg(asm.R2, asm.R7),
		},
		call,
		asm.Instructions{
			asm.Ja.Label("return"),
			// From here on, R6 is a bio and R7 counts the bios.
			asm.LoadMem(asm.R6, asm.R6, a.requestBio, asm.DWord).WithSymbol("several ranges"),
			asm.Mov.Imm(asm.R7, 0),
			asm.JEq.Imm(asm.R6, 0, "return").WithSymbol("next bio"),
			asm.LoadMem(asm.R1, asm.R6, a.bioSector, asm.DWord),
			asm.LoadMem(asm.R2, asm.R6, a.bioBytes, asm.Word),
		},
		call,
		asm.Instructions{
			asm.LoadMem(asm.R6, asm.R6, a.bioNext, asm.DWord),
			asm.Add.Imm(asm.R7, 1),
			asm.JLE.Imm(asm.R7, biosPerDiscard, "next bio"),
			asm.Call.Label(countUnlocated).WithSymbol("unlocated"),
		},
		exit("return"))
}

// markRange marks the chunks of a range of a disk. R6 is the next chunk, R7 the last one, and R8
// counts the words.
func (a assembler) markRange() asm.Instructions {
	sectorsToChunks := int32(bits.TrailingZeros(marks.ChunkBytes) - sectorShift)
	return function(markRange, []string{"sector", "bytes", "disk_sectors", "disk_chunk"},
		asm.Instructions{
			asm.RSh.Imm(asm.R2, sectorShift),
			asm.JEq.Imm(asm.R2, 0, "range marked"),
			asm.Mov.Reg(asm.R6, asm.R1),
			asm.Mov.Reg(asm.R7, asm.R1),
			asm.Add.Reg(asm.R7, asm.R2),
			asm.Add.Imm(asm.R7, -1),
			asm.JGE.Reg(asm.R7, asm.R3, "range unlocated"), // the disk has grown
			asm.RSh.Imm(asm.R6, sectorsToChunks),
			asm.Add.Reg(asm.R6, asm.R4),
			asm.RSh.Imm(asm.R7, sectorsToChunks),
			asm.Add.Reg(asm.R7, asm.R4),
			asm.Mov.Imm(asm.R8, 0),
			asm.Mov.Reg(asm.R1, asm.R6).WithSymbol("next word"),
			asm.Mov.Reg(asm.R2, asm.R7),
			asm.Call.Label(markWord),
			asm.Or.Imm(asm.R6, 63),
			asm.JGE.Reg(asm.R6, asm.R7, "range marked"),
			asm.Add.Imm(asm.R6, 1),
			asm.Add.Imm(asm.R8, 1),
			asm.JLT.Imm(asm.R8, wordsPerRequest, "next word"),
			asm.Call.Label(countUnlocated).WithSymbol("range unlocated"),
		},
		exit("range marked"))
}

// markWord marks those chunks from first to last that lie in the word of first, and then that word
// in the summary. R6 is the number of the word, and R7 the bits to set.
func (a assembler) markWord() asm.Instructions {
	at := a.layout.Dirty()
	if a.issue {
		at = a.layout.Issued()
	}

	return function(markWord, []string{"first", "last"},
		asm.Instructions{
			asm.Mov.Reg(asm.R6, asm.R1),
			asm.RSh.Imm(asm.R6, 6),
			asm.Mov.Reg(asm.R3, asm.R1),
			asm.And.Imm(asm.R3, 63),
			asm.Mov.Imm(asm.R7, -1),
			asm.LSh.Reg(asm.R7, asm.R3),
			asm.Or.Imm(asm.R1, 63),
			asm.JLE.Reg(asm.R1, asm.R2, "set bits"),
			asm.Sub.Reg(asm.R1, asm.R2),
			asm.And.Imm(asm.R1, 63),
			asm.Mov.Imm(asm.R3, -1),
			asm.RSh.Reg(asm.R3, asm.R1),
			asm.And.Reg(asm.R7, asm.R3),
			asm.Mov.Reg(asm.R1, asm.R6).WithSymbol("set bits"),
		},
		a.lookup(at.Words, "word marked"),
		asm.Instructions{
			atomicOp(asm.FetchOr, asm.R1, asm.R7), // with fetch, it is a full memory barrier on every architecture
			asm.Mov.Reg(asm.R1, asm.R6),
			asm.RSh.Imm(asm.R1, 6),
		},
		a.lookup(at.Summary, "word marked"),
		asm.Instructions{
			asm.And.Imm(asm.R6, 63),
			asm.Mov.Imm(asm.R7, 1),
			asm.LSh.Reg(asm.R7, asm.R6),
			asm.LoadMem(asm.R2, asm.R1, 0, asm.DWord), // all CPUs share the summary, so avoid writing to it
			asm.And.Reg(asm.R2, asm.R7),
			asm.JNE.Imm(asm.R2, 0, "word marked"),
			atomicOp(asm.FetchOr, asm.R1, asm.R7),
		},
		exit("word marked"))
}

func (a assembler) countUnlocated() asm.Instructions {
	return function(countUnlocated, nil,
		asm.Instructions{asm.Mov.Imm(asm.R1, 0)},
		a.lookup(marks.UnlocatedWord, "counted"),
		asm.Instructions{asm.Mov.Imm(asm.R2, 1), atomicOp(asm.FetchAdd, asm.R1, asm.R2)},
		exit("counted"))
}

// lookup replaces R1 with the address of word base+R1 of the shared memory. The verifier demands
// the label for a failed lookup.
func (a assembler) lookup(base int64, failed string) asm.Instructions {
	return asm.Instructions{
		asm.Add.Imm(asm.R1, int32(base)),
		asm.StoreMem(asm.RFP, -4, asm.R1, asm.Word),
		asm.LoadMapPtr(asm.R1, a.mapFD),
		asm.Mov.Reg(asm.R2, asm.RFP),
		asm.Add.Imm(asm.R2, -4),
		asm.FnMapLookupElem.Call(),
		asm.JEq.Imm(asm.R0, 0, failed),
		asm.Mov.Reg(asm.R1, asm.R0),
	}
}

// atomicOp applies an atomic operation to the word at address. cilium/ebpf v0.22.0 emits an
// addition unless the constant is set.
func atomicOp(op asm.AtomicOp, address, value asm.Register) asm.Instruction {
	ins := op.Mem(address, value, asm.DWord, 0)
	ins.Constant = int64(op >> 8)
	return ins
}

func exit(label string) asm.Instructions {
	return asm.Instructions{asm.Mov.Imm(asm.R0, 0).WithSymbol(label), asm.Return()}
}

var word = &btf.Int{Name: "u64", Size: 8}

// function joins parts into a global function with integer parameters.
func function(name string, parameters []string, parts ...asm.Instructions) asm.Instructions {
	prototype := &btf.FuncProto{Return: word}
	for _, p := range parameters {
		prototype.Params = append(prototype.Params, btf.FuncParam{Name: p, Type: word})
	}
	body := slices.Concat(parts...)
	body[0] = btf.WithFuncMetadata(body[0].WithSymbol(name), &btf.Func{
		Name:    name,
		Type:    prototype,
		Linkage: btf.GlobalFunc,
	})
	return body
}
