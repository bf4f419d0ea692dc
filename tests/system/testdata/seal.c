// A UEFI program for TestSealedSecret. At each boot it unseals the secrets of all earlier boots, and seals a new one to PCR 0 and 7.
// It leaves a line in memory: "TPM:", a word for each secret or "-" if that stays sealed, and a period.
typedef unsigned char u8;
typedef unsigned int u32;
typedef unsigned long long u64;
typedef u64 __attribute__((ms_abi)) (*service)();

enum { report = 0x7000, first_handle = 0x81000010, secret_bytes = 8 };

static service *tcg2;
static u8 command[256], reply[2048];
static u32 length;

static void put(u64 value, int bytes) { while (bytes--) command[length++] = value >> 8 * bytes; }
static void begin(u32 tag, u32 code) { length = 0; put(tag, 2); put(0, 4); put(code, 4); }
static void authorize(u32 session) { put(9, 4); put(session, 4); put(0, 5); }
static u32 word(int at) { return __builtin_bswap32(*(u32 *)(reply + at)); }

static int submit(void) {
	command[5] = length;
	return tcg2[3](tcg2, length, command, sizeof reply, reply) == 0 && word(6) == 0;
}

// call runs a command that has only a handle.
static int call(u32 code, u32 handle) { begin(0x8001, code); put(handle, 4); return submit(); }

// policy returns a session that is bound to the present PCRs.
static u32 policy(void) {
	begin(0x8001, 0x176); // StartAuthSession
	put(0x4000000740000007, 8); put(16, 2); put(0, 8); put(0, 8); put(0, 2); put(1, 1); put(0x0010000b, 4);
	submit();
	u32 session = word(10);
	begin(0x8001, 0x17f); // PolicyPCR
	put(session, 4); put(0, 2); put(1, 4); put(0x000b03810000, 6);
	submit();
	return session;
}

static int seal(u32 handle, u8 *secret) {
	call(0x189, policy()); // PolicyGetDigest
	begin(0x8002, 0x131);  // CreatePrimary
	put(0x40000001, 4); authorize(0x40000009); put(4 + secret_bytes, 2); put(secret_bytes, 4);
	for (int i = 0; i < secret_bytes; i++) put(secret[i], 1);
	put(46, 2); put(0x0008000b00000412, 8);
	for (int i = 0; i < 34; i++) put(reply[10 + i], 1);
	put(0x0010, 2); put(0, 8);
	if (!submit()) return 0;
	begin(0x8002, 0x120); // EvictControl
	put(0x40000001, 4); put(word(10), 4); authorize(0x40000009); put(handle, 4);
	return submit();
}

static volatile u8 *show(volatile u8 *out, u8 *secret) {
	*out++ = ' ';
	if (!secret) *out++ = '-';
	for (int i = 0; secret && i < secret_bytes; i++) *out++ = secret[i];
	return out;
}

__attribute__((ms_abi)) void start(void *image, service **system) {
	static u32 tcg2_protocol[] = {0x607f766c, 0x42be7455, 0xd7e40b93, 0x0f72b26d};
	volatile u8 *out = (u8 *)report;
	for (char *c = "TPM:"; *c; c++) *out++ = *c;
	if (system[12][40](tcg2_protocol, (void *)0, &tcg2) == 0) { // BootServices->LocateProtocol
		u32 handle = first_handle;
		for (; call(0x173, handle); handle++) { // ReadPublic
			u32 session = policy();
			begin(0x8002, 0x15e); // Unseal
			put(handle, 4); authorize(session);
			out = show(out, submit() ? reply + 16 : 0);
			call(0x165, session); // FlushContext
		}
		u8 secret[secret_bytes];
		begin(0x8001, 0x17b); // GetRandom
		put(secret_bytes, 2);
		submit();
		for (int i = 0; i < secret_bytes; i++) secret[i] = 'a' + reply[12 + i] % 26;
		out = show(out, seal(handle, secret) ? secret : 0);
	}
	*out = '.';
	for (;;) __asm__ volatile("cli; hlt");
}
