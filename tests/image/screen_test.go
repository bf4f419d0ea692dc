package image

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"image"
	"image/png"
	"math/bits"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"
)

const glyphHeight = 16

// vgaFont returns the font of QEMU's graphics card, with one byte for each row of a character.
func (s *site) vgaFont() []byte {
	rom, err := os.ReadFile("/usr/share/seabios/vgabios-stdvga.bin")
	s.must(err)
	return s.findFont(rom)
}

// kernelFont returns the font with which the image's kernel draws on a frame buffer. Some of its
// letters differ from the card's.
func (s *site) kernelFont() []byte {
	if s.font != nil {
		return s.font
	}
	s.run("tar", "-C", s.dir, "-xf", filepath.Join(*built, "weir.update"), "--transform=s/vmlinuz/kernel/", "vmlinuz")
	kernel, err := os.ReadFile(filepath.Join(s.dir, "kernel"))
	s.must(err)
	// See setup_sects, payload_offset and payload_length in "The Linux/x86 Boot Protocol". The
	// payload ends with its original size.
	start := (uint32(kernel[0x1f1])+1)*512 + binary.LittleEndian.Uint32(kernel[0x248:])
	length := binary.LittleEndian.Uint32(kernel[0x24c:]) - 4
	s.font = s.findFont([]byte(s.run("zstd", "-dcq", s.write("payload.zst", string(kernel[start:start+length])))))
	return s.font
}

func (s *site) findFont(program []byte) []byte {
	secondGlyph := bytes.Index(program, []byte{0, 0, 0x7e, 0x81, 0xa5, 0x81, 0x81, 0xbd, 0x99, 0x81, 0x81, 0x7e, 0, 0, 0, 0, 0, 0})
	if secondGlyph < glyphHeight {
		s.t.Fatal("the program has no 8x16 font")
	}
	return program[secondGlyph-glyphHeight:]
}

// readText recognizes the ASCII text in a picture of the screen. Unlike the card's memory, the
// picture has only what is visible.
func (s *site) readText(picture image.Image) string {
	const textModeWidth = 720
	cellWidth, font := 9, s.vgaFont()
	if picture.Bounds().Dx() != textModeWidth {
		cellWidth, font = 8, s.kernelFont()
	}

	var text strings.Builder
	for y := 0; y < picture.Bounds().Dy(); y += glyphHeight {
		var line []byte
		for x := 0; x < picture.Bounds().Dx(); x += cellWidth {
			line = append(line, readCharacter(picture, image.Pt(x, y), font))
		}
		text.WriteString(strings.TrimRight(string(line), " ") + "\n")
	}

	return text.String()
}

func readCharacter(picture image.Image, corner image.Point, font []byte) byte {
	background := picture.At(corner.X, corner.Y)
	var glyph [glyphHeight]byte
	for y := range glyph {
		for x := range 8 {
			if picture.At(corner.X+x, corner.Y+y) != background {
				glyph[y] |= 0x80 >> x
			}
		}
	}

	best, least := byte('?'), 8*glyphHeight
	for c := byte(' '); c <= '~' && least > 0; c++ {
		distance := 0
		for y, row := range glyph {
			distance += bits.OnesCount8(row ^ font[int(c)*glyphHeight+y])
		}
		if distance < least {
			best, least = c, distance
		}
	}

	return best
}

// sees waits until the screen matches pattern, keeps a screenshot, and returns the submatches. Two
// screenshots in a row must have the same submatches, because one may show a line that is only
// partly drawn.
func (a *appliance) sees(pattern string) (found []string) {
	a.t.Helper()
	file := filepath.Join(a.shots, a.nextShot()+"-screen-"+a.name+".png")
	a.await(a.name+" shows "+pattern, 2*time.Second, func() (err error) {
		before := found
		found, err = a.matchScreen(pattern, file)
		if err != nil {
			return err
		}
		if before == nil || !slices.Equal(found[1:], before[1:]) {
			return errors.New("the screen is still changing")
		}
		return nil
	})

	return found
}

// matchScreen saves a screenshot in file, and returns the submatches of pattern in its text.
func (a *appliance) matchScreen(pattern, file string) ([]string, error) {
	if _, err := a.monitor("screendump " + file + " -f png"); err != nil {
		return nil, err
	}

	content, err := os.ReadFile(file)
	a.must(err)
	picture, err := png.Decode(bytes.NewReader(content))
	a.must(err)

	text := a.readText(picture)
	found := regexp.MustCompile(pattern).FindStringSubmatch(text)
	if found == nil {
		return nil, fmt.Errorf("it shows:\n%s", text)
	}
	return found, nil
}

var keyNames = map[rune]string{' ': "spc", '\n': "ret", '.': "dot", '/': "slash", '-': "minus"}

// answers waits until the screen ends with a prompt, which is a pattern, and types a line.
func (a *appliance) answers(prompt, line string) {
	a.t.Helper()
	a.sees(prompt + `[\s_]*$`) // the cursor looks like an underscore
	for _, c := range line + "\n" {
		key := string(c)
		if !unicode.IsLetter(c) && !unicode.IsDigit(c) {
			key = keyNames[c]
		}
		a.command("sendkey " + key + " 20")
	}
}
