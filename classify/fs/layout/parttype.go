package layout

import (
	"encoding/binary"
	"fmt"
)

// containerTypes are partition types that are known to hold pieces of several volumes. Such a
// partition can begin with the boot sector of a file system whose remaining pieces lie behind other
// volumes or on other disks.
var containerTypes = map[string]string{
	"0x42":                                 "a Windows dynamic disk",
	"0x86":                                 "a Windows NT volume set",
	"0x87":                                 "a Windows NT volume set",
	"0xE7":                                 "Windows Storage Spaces",
	"AF9B60A0-1431-4F62-BC68-3311714A69AD": "a Windows dynamic disk",
	"E75CAF8F-F680-4CEE-AFA3-B001E56EFC2D": "Windows Storage Spaces",
}

// plainTypes are the partition types that hold one file system in one piece, or an LVM or MD header
// that describes the layout. The names in the comments are those of "sfdisk --list-types".
var plainTypes = map[string]bool{
	"0x01": true, "0x04": true, "0x06": true, "0x07": true, "0x0B": true, "0x0C": true, "0x0E": true, // FAT and NTFS
	"0x11": true, "0x14": true, "0x16": true, "0x17": true, "0x1B": true, "0x1C": true, "0x1E": true, // the same, hidden
	"0x12": true, "0x27": true, // recovery partitions
	"0x83": true, "0x8E": true, "0xEA": true, "0xEF": true, "0xFD": true, // Linux, LVM, extended boot, EFI, RAID

	"C12A7328-F81F-11D2-BA4B-00A0C93EC93B": true, // EFI System
	"EBD0A0A2-B9E5-4433-87C0-68B6B72699C7": true, // Microsoft basic data
	"DE94BBA4-06D1-4D40-A16A-BFD50179D6AC": true, // Windows recovery environment
	"0FC63DAF-8483-4772-8E79-3D69D8477DE4": true, // Linux filesystem
	"3B8F8425-20E0-4F3B-907F-1A25A76F98E8": true, // Linux server data
	"44479540-F297-41B2-9AF7-D131D5F0458A": true, // Linux root (x86)
	"4F68BCE3-E8CD-4DB1-96E7-FBCAF984B709": true, // Linux root (x86-64)
	"6523F8AE-3EB1-4E2A-A05A-18B695AE656F": true, // Linux root (Alpha)
	"D27F46ED-2919-4CB8-BD25-9531F3C16534": true, // Linux root (ARC)
	"69DAD710-2CE4-4E3C-B16C-21A1D49ABED3": true, // Linux root (ARM)
	"B921B045-1DF0-41C3-AF44-4C6F280D3FAE": true, // Linux root (ARM-64)
	"993D8D3D-F80E-4225-855A-9DAF8ED7EA97": true, // Linux root (IA-64)
	"77055800-792C-4F94-B39A-98C91B762BB6": true, // Linux root (LoongArch-64)
	"37C58C8A-D913-4156-A25F-48B1B64E07F0": true, // Linux root (MIPS-32 LE)
	"700BDA43-7A34-4507-B179-EEB93D7A7CA3": true, // Linux root (MIPS-64 LE)
	"1DE3F1EF-FA98-47B5-8DCD-4A860A654D78": true, // Linux root (PPC)
	"912ADE1D-A839-4913-8964-A10EEE08FBD2": true, // Linux root (PPC64)
	"C31C45E6-3F39-412E-80FB-4809C4980599": true, // Linux root (PPC64LE)
	"60D5A7FE-8E7D-435C-B714-3DD8162144E1": true, // Linux root (RISC-V-32)
	"72EC70A6-CF74-40E6-BD49-4BDA08E8F224": true, // Linux root (RISC-V-64)
	"08A7ACEA-624C-4A20-91E8-6E0FA67D23F9": true, // Linux root (S390)
	"5EEAD9A9-FE09-4A1E-A1D7-520D00531306": true, // Linux root (S390X)
	"C50CDD70-3862-4CC3-90E1-809A8C93EE2C": true, // Linux root (TILE-Gx)
	"933AC7E1-2EB4-4F13-B844-0E14E2AEF915": true, // Linux home
	"A19D880F-05FC-4D3B-A006-743F0F84911E": true, // Linux RAID
	"E6D6D379-F507-44C2-A23C-238F2A3DF928": true, // Linux LVM
	"4D21B016-B534-45C2-A9FB-5C16E091FD2D": true, // Linux variable data
	"7EC6F557-3BC5-4ACA-B293-16EF5DF639D1": true, // Linux temporary data
	"75250D76-8CC6-458E-BD66-BD47CC81A812": true, // Linux /usr (x86)
	"8484680C-9521-48C6-9C11-B0720656F69E": true, // Linux /usr (x86-64)
	"E18CF08C-33EC-4C0D-8246-C6C6FB3DA024": true, // Linux /usr (Alpha)
	"7978A683-6316-4922-BBEE-38BFF5A2FECC": true, // Linux /usr (ARC)
	"7D0359A3-02B3-4F0A-865C-654403E70625": true, // Linux /usr (ARM)
	"B0E01050-EE5F-4390-949A-9101B17104E9": true, // Linux /usr (ARM-64)
	"4301D2A6-4E3B-4B2A-BB94-9E0B2C4225EA": true, // Linux /usr (IA-64)
	"E611C702-575C-4CBE-9A46-434FA0BF7E3F": true, // Linux /usr (LoongArch-64)
	"0F4868E9-9952-4706-979F-3ED3A473E947": true, // Linux /usr (MIPS-32 LE)
	"C97C1F32-BA06-40B4-9F22-236061B08AA8": true, // Linux /usr (MIPS-64 LE)
	"7D14FEC5-CC71-415D-9D6C-06BF0B3C3EAF": true, // Linux /usr (PPC)
	"2C9739E2-F068-46B3-9FD0-01C5A9AFBCCA": true, // Linux /usr (PPC64)
	"15BB03AF-77E7-4D4A-B12B-C0D084F7491C": true, // Linux /usr (PPC64LE)
	"B933FB22-5C3F-4F91-AF90-E2BB0FA50702": true, // Linux /usr (RISC-V-32)
	"BEAEC34B-8442-439B-A40B-984381ED097D": true, // Linux /usr (RISC-V-64)
	"CD0F869B-D0FB-4CA0-B141-9EA87CC78D66": true, // Linux /usr (S390)
	"8A4F5770-50AA-4ED3-874A-99B710DB6FEA": true, // Linux /usr (S390X)
	"55497029-C7C1-44CC-AA39-815ED1558630": true, // Linux /usr (TILE-Gx)
	"BC13C2FF-59E6-4262-A352-B275FD6F7172": true, // Linux extended boot
	"773F91EF-66D4-49B5-BD83-D683BF40AD16": true, // Linux user's home
	"3CB8E202-3B7E-47DD-8A3C-7FF2A13CFCEC": true, // ChromeOS root fs
}

// mbrType formats an MBR partition type as a key of the tables above.
func mbrType(kind byte) string { return fmt.Sprintf("0x%02X", kind) }

// gptType formats a GPT partition type as a key of the tables above. The first three fields of a
// GUID are little-endian.
func gptType(b []byte) string {
	le := binary.LittleEndian
	return fmt.Sprintf("%08X-%04X-%04X-%X-%X", le.Uint32(b), le.Uint16(b[4:]), le.Uint16(b[6:]), b[8:10], b[10:16])
}

// whyUntrusted explains why p cannot be trusted to hold its content in one piece. It returns "" if
// the table confirms that it does.
func (p partition) whyUntrusted(table []partition) string {
	switch {
	case p.badChecksum:
		return "the checksum of the partition table is wrong"
	case containerTypes[p.kind] != "":
		return "the partition belongs to " + containerTypes[p.kind] + ", whose volumes can be stored in several pieces"
	case !plainTypes[p.kind]:
		return "partition type " + p.kind + " is not known to hold a file system in one piece"
	}

	for _, other := range table {
		if other != p && other.off < p.off+p.len && p.off < other.off+other.len {
			return fmt.Sprintf("the partition overlaps partition %d", other.number)
		}
	}

	return ""
}
