// Migrates a volume with a client that openapi-typescript has generated. It needs no cast.
import createClient from "openapi-fetch";
import type { components, paths } from "./direct.js";
import type { paths as allPaths } from "./whole.js";

type Schemas = components["schemas"];

async function must<T>(call: Promise<{ data?: T; error?: Schemas["Problem"] }>): Promise<T> {
  const { data, error } = await call;
  if (data === undefined) throw new Error(JSON.stringify(error));
  return data;
}

export async function migrate(baseUrl: string, token: string, place: string): Promise<string> {
  const options = { baseUrl, headers: { Authorization: `Bearer ${token}` } };
  const weir = createClient<paths>(options);
  const params = { path: { group: "main", volume: "web" } };

  // These requests have only the fields that the server needs.
  const users = [{ name: "host", secret: "a long enough secret" }];
  const access = await must(weir.PUT("/volumes/{volume}/access", { params, body: { users } }));
  await must(weir.PUT("/groups/{group}/mode", { params, body: { mode: "async" } }));
  await must(weir.POST("/disks", { body: { volume: "web", kind: "raw", place } }));
  await must(weir.POST("/volumes/{volume}/wait", { params }));
  await must(weir.PUT("/groups/{group}/retention", { params, body: { retention: { keep_daily: 7 } } }));

  const job = await must(createClient<allPaths>(options).POST("/volumes/{volume}/wait", {
    params: { ...params, header: { Prefer: "respond-async" } },
  }));
  if (typeof job === "string" || !("id" in job)) throw new Error("the call did not start a job");
  await must(weir.GET("/jobs/{job}", { params: { path: { job: job.id } } }));

  await must(weir.POST("/groups/{group}/migration", { params, body: {} }));
  const migration: Schemas["Migration"] = await must(weir.POST("/groups/{group}/migration/cutover", { params }));
  return `${access.users[0].name} ${migration.state} ${migration.disks[0].place}`;
}

// This is only compiled, because it needs an appliance.
export async function setUp(baseUrl: string, token: string, password: string): Promise<Schemas["System"]> {
  const connect = (token: string) => createClient<paths>({ baseUrl, headers: { Authorization: `Bearer ${token}` } });
  const { disks } = await must(connect(token).GET("/appliance"));
  const { consoles } = await must(connect(token).POST("/appliance/setup", { body: { role: "trial", password, data_disk: disks[1].id } }));
  return must(connect(consoles[0].api_token).GET("/system"));
}

// The compiler must reject each of these mistakes.
export function mistakes(disk: Schemas["Disk"]) {
  const weir = createClient<paths>();
  // @ts-expect-error: there is no such state.
  disk.state = "ready";
  // @ts-expect-error: the volume has no name.
  weir.POST("/volumes", { body: { size: 4096 } });
  // @ts-expect-error: the group is missing.
  weir.POST("/failovers", { params: { query: {} } });
}
