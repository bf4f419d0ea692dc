#!/usr/bin/python3 -S
# Stands in for qemu-bridge-helper, which needs privileges and a file in /etc. It passes libvirt the first unused one of the tap
# devices BRIDGE-0, BRIDGE-1 and so on, which the test has added to the bridge.
import errno, fcntl, itertools, os, socket, struct, sys

TUNSETIFF, IFF_TAP, IFF_NO_PI, IFF_VNET_HDR = 0x400454CA, 0x0002, 0x1000, 0x4000

options = dict(arg.partition("=")[::2] for arg in sys.argv[1:])
flags = IFF_TAP | IFF_NO_PI | (IFF_VNET_HDR if "--use-vnet" in options else 0)
tap = os.open("/dev/net/tun", os.O_RDWR)
for n in itertools.count():
    try:
        fcntl.ioctl(tap, TUNSETIFF, struct.pack("16sH22x", f"{options['--br']}-{n}".encode(), flags))
        break
    except OSError as error:
        if error.errno != errno.EBUSY:
            raise
socket.send_fds(socket.socket(fileno=int(options["--fd"])), [b"\0"], [tap])
