import { assertEquals } from "@std/assert";
import { KvError, readOnlyError, reasonOf } from "../../../core/platform/errors.ts";
import { loadingRefusal, otherLoader } from "../../../core/ring/loading.ts";
import { sealedError } from "../../../core/ring/seal.ts";
import { refusal } from "../../../core/router/errors.ts";
import { errorFromDetail, errorToDetail } from "../../../core/rpc/errors.ts";
import { memoryFull } from "../../../core/storage/memory_budget.ts";
import { ErrorDetail } from "../../../proto/gen/kv/v1/kv.ts";

/** The error as another process receives it, after these changes to its wire form. */
function received(error: KvError, changes: Partial<ErrorDetail>): KvError {
  const bytes = ErrorDetail.encode({ ...errorToDetail(error), ...changes }).finish();
  return errorFromDetail(ErrorDetail.decode(bytes));
}

function redisCodeOf(error: KvError): string | undefined {
  return refusal(error).message.split(" ")[0];
}

const LOADING = { source: "an archive", loader: "first", cut: 1, cutHash: "" };
const TOO_FEW = "slot 3 is not served now: 1 of its replicas are in sync, and minInSync requires 2";

const CASES: readonly (readonly [redisCode: string, error: KvError])[] = [
  ["READONLY", readOnlyError("redis://source")],
  ["READONLY", sealedError({ archiving: { seal: 1 } })],
  ["LOADING", loadingRefusal(LOADING, undefined, "/kv.v1.KV/Get")!],
  ["NOREPLICAS", new KvError("unavailable", TOO_FEW, { reason: "too-few-replicas" })],
  ["OOM", memoryFull()],
];

Deno.test("reasons: a reworded message still gives the right Redis error", () => {
  for (const [redisCode, error] of CASES) {
    assertEquals(redisCodeOf(received(error, { message: "other words" })), redisCode, error.message);
  }
});

Deno.test("reasons: an error that wraps another keeps its reason", () => {
  const cause = received(otherLoader(), { message: "other words" });
  const wrapped = new KvError("refused", "the load has stopped", {}, { cause });
  assertEquals(reasonOf(received(wrapped, {})), "other-loader");
});

Deno.test("reasons: one that a newer release sends is ignored", () => {
  const error = received(new KvError("refused", "not now"), { reason: "eclipse" });
  assertEquals(reasonOf(error), undefined);
  assertEquals(refusal(error).message, "ERR not now");
});
