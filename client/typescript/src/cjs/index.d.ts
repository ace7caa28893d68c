// The types of the CommonJS build, which Jest loads. They are those of the ES module, so a program can mix both.
// @ts-ignore: only some settings of the compiler report an error here
export * from "../index.js";
