package arith

// knots are 1<<PointBits / (1 + exp(-x)) for x from -8 to 8, in steps of a half.
var knots = [33]int32{
	22, 36, 60, 98, 162, 267, 439, 720, 1179, 1921, 3108, 4971, 7812, 11955, 17625, 24743, 32768,
	40793, 47911, 53581, 57724, 60565, 62428, 63615, 64357, 64816, 65097, 65269, 65374, 65438, 65476, 65500, 65514,
}

var stretched, squashed = curves()

func curves() (stretch, squash [4096]int32) {
	for i := range squash {
		k, f := i>>7, int32(i&127)
		squash[i] = (knots[k]*(128-f) + knots[k+1]*f) >> 7
	}

	at := 0
	for p := range stretch {
		for at < len(squash)-1 && squash[at] < int32(p<<4) {
			at++
		}
		stretch[p] = int32(at) - 2048
	}

	return stretch, squash
}

// Stretch returns ln(p / (1 - p)) with 8 fractional bits, between -8 and 8.
func Stretch(p uint16) int32 { return stretched[p>>4] }

// Squash is the inverse of Stretch. It clamps x to the range of Stretch.
func Squash(x int64) int32 { return squashed[max(0, min(4095, x+2048))] }
