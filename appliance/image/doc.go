// Package image holds Weir's bootable appliance image and the code that runs only in that image. No
// daemon depends on it.
//
//	builder      builds the disk image, ISO, OVA and update file
//	firstboot    configures the appliance from boot settings in cloud-init's format
//	welcome      configures it from a web page
//	console      the menu on its screen and serial port
//	maintenance  the privileged operations of its System page
//	slots        the versions on its boot partition: update, trial boot and rollback
package image
