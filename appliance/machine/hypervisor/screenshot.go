package hypervisor

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"image"
	"image/png"

	"github.com/digitalocean/go-libvirt"

	"github.com/weirstor/weir/appliance/machine/virt"
)

// maxPixels limits the size of a screenshot, which the guest chooses.
const maxPixels = 4096 * 2160

var errNoImage = errors.New("the screenshot is neither a PNG nor a PPM file")

// Screenshot returns the screen of a running machine as a PNG file.
func (d Domain) Screenshot(ctx context.Context) ([]byte, error) {
	// The client does not close streams, so this connection is not reused.
	conn, err := virt.Connect(ctx, d.h.uri)
	if err != nil {
		return nil, err
	}
	defer conn.Close()

	var data bytes.Buffer
	callErr := conn.Do(ctx, func(l *libvirt.Libvirt) error {
		dom, err := d.lookup(l)
		if err == nil {
			_, err = l.DomainScreenshot(dom, &data, 0, 0)
		}
		return err
	})

	// The client fails to decode the reply after a complete stream, so only the data shows whether
	// the call has worked.
	file, err := toPNG(data.Bytes())
	if err != nil {
		return nil, cmp.Or(callErr, err)
	}
	return file, nil
}

// toPNG accepts a complete PNG file, or converts the binary PPM file that older versions of QEMU
// and libvirt produce.
func toPNG(data []byte) ([]byte, error) {
	if bytes.HasPrefix(data, []byte("\x89PNG")) && bytes.HasSuffix(data, []byte("IEND\xae\x42\x60\x82")) {
		return data, nil
	}

	r := bytes.NewReader(data)
	var width, height int
	if _, err := fmt.Fscanf(r, "P6\n%d %d\n255\n", &width, &height); err != nil {
		return nil, errNoImage
	}

	pixels := data[len(data)-r.Len():]
	if width <= 0 || height <= 0 || width > maxPixels/height || len(pixels) != 3*width*height {
		return nil, fmt.Errorf("cannot convert a screenshot of %d by %d pixels in %d bytes", width, height, len(pixels))
	}

	screen := image.NewRGBA(image.Rect(0, 0, width, height))
	for i := range width * height {
		copy(screen.Pix[4*i:], pixels[3*i:3*i+3])
		screen.Pix[4*i+3] = 0xff
	}

	var file bytes.Buffer
	err := png.Encode(&file, screen)
	return file.Bytes(), err
}
