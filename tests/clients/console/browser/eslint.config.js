const js = require("@eslint/js");

// TypeScript reports undefined names, and knows the globals of browsers and of Node.
module.exports = [
  { ignores: ["static/third_party"] },
  { languageOptions: { sourceType: "script" }, rules: { ...js.configs.recommended.rules, "no-undef": "off", eqeqeq: "error" } },
];
