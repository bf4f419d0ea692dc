// Command artifact builds the files that accompany the appliance image: a software bill of
// materials (SBOM) in SPDX 2.3 JSON, and an OCI image of the static binary. The output is
// reproducible.
//
//	artifact sbom -binary FILE -packages FILE -version V -out FILE
//	artifact oci  -binary FILE -notices FILE -version V -out FILE.tar
//
// Timestamps come from SOURCE_DATE_EPOCH (reproducible-builds.org/specs/source-date-epoch).
package main
