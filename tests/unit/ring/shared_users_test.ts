/** A change of one user leaves the others as they were decoded before. */

import { assertEquals } from "@std/assert";
import { userWith } from "../../../core/acl/rules.ts";
import { defaultConfig } from "../../../core/platform/config.ts";
import { ringFromJson, ringToJson, ringToMessage, userToJson } from "../../../core/ring/document.ts";
import { clusterSettingsOf, createRing, type Ring } from "../../../core/ring/ring.ts";
import { Ring as RingMessage, type User } from "../../../proto/gen/kv/v1/ring.ts";

const ROUND_TRIPS = {
  JSON: (ring: Ring) => ringFromJson(ringToJson(ring)).users!,
  protobuf: (ring: Ring) => RingMessage.decode(RingMessage.encode(ringToMessage(ring)).finish()).users,
};

for (const [format, roundTrip] of Object.entries(ROUND_TRIPS)) {
  Deno.test(`successive rings share their unchanged users: ${format}`, () => {
    const config = { ...defaultConfig(), copies: 1 };
    const ring = createRing(clusterSettingsOf(config), "cluster", "writer", "nonce", config);
    let before: readonly User[] = [];
    /** Each word is a name of one letter, and a key. Returns the names of the users that are new objects. */
    const newAmong = (words: string) => {
      const users = words.split(" ").map((word) => userWith(word[0]!, [`~${word}`]));
      // The second time, the encodings come from the cache.
      roundTrip({ ...ring, users });
      const read = roundTrip({ ...ring, users });
      assertEquals(read.map(userToJson), users.map(userToJson));
      const names = read.filter((user) => !before.includes(user)).map(({ name }) => name);
      before = read;
      return names.join("");
    };
    assertEquals(["a1 c1 d1", "a1 b1 c1 d1", "a1 b1 c2 d1", "b1 c2 d1"].map(newAmong), ["acd", "b", "c", ""]);
  });
}
