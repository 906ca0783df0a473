// Generated from core/client/package.ts by "scripts/build gen". Do not edit.
export * from "./index.cjs";
