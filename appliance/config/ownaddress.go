package config

import "net"

// OwnAddress returns this computer's address on its default route, or "" if it has no such route.
func OwnAddress() string {
	for _, unassigned := range []string{"203.0.113.1:9", "[2001:db8::1]:9"} { // RFC 5737, RFC 3849
		if conn, err := net.Dial("udp", unassigned); err == nil { // only looks up the route, and sends nothing
			defer conn.Close()
			return conn.LocalAddr().(*net.UDPAddr).IP.String()
		}
	}
	return ""
}
