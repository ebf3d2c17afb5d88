/** Recognises test files by their paths. Fixtures and snapshots count too, because they decide what a test expects. */

/** Such as `test/helper.js` or `src/__snapshots__/app.snap`. */
const IN_TEST_DIRECTORY = /(?:^|\/)(?:tests?|specs?|__tests__|__snapshots__|testdata|e2e)\//;
/** Such as `app.test.ts`, `server_test.go` or `tests.py`. */
const HAS_TEST_SUFFIX = /(?:^|[/._-])(?:tests?|spec)\.\w+$/;
/** Such as `test_app.py` or `test-app.js`. */
const HAS_TEST_PREFIX = /(?:^|\/)test[_-][^/]*$/;
/** Such as `AppTest.java` or `AppSpec.scala`. */
const IS_TEST_CLASS = /(?:Tests?|Spec)\.\w+$/;

/** Such as `xmltest.cpp` or `testxml.c`. C and C++ have no runner that asks for a separator. */
const JOINED_C_NAME = /(?:^|\/)(?:[\w-]+tests?|test[a-z][\w-]*)\.(?:c|cc|cpp|cxx)$/;
/** Such as `smoketest.js` or `unittests.py`. */
const JOINED_SCRIPT_NAME = /(?:^|\/)(?:unit|smoke|integration|regression|all)tests?\.(?:[cm]?[jt]s|py|rb|pl|php|sh)$/;
/** Words that only contain `test`, such as `latest`, `contest` and `testament`, and subjects such as `hittest`. */
const NOT_ABOUT_TESTS =
  /(?:(?:la|con|pro|at|de|fas|grea|shor|smar|[lr]igh|tigh|hot|fit|sof|quie|stric|nea|swee|whi|wet)tests?|(?:^|[/_-])(?:cu|hit|back|speed|pen|ab|[fgtz]|doc)tests?|(?:^|\/)test(?:ament|imon|if|ing|able|net|er)[\w-]*)\.\w+$/;
/** Directly in these, a name such as `selftest.c` is more likely part of the product. */
const IN_PRODUCT_DIRECTORY = /(?:^|\/)(?:src|source|lib|include)\/[^/]+$/;

/** Whether the file's name has `test` without a separator or a capital letter. */
export const hasJoinedTestName = (path: string): boolean =>
  (JOINED_C_NAME.test(path) || JOINED_SCRIPT_NAME.test(path)) &&
  !NOT_ABOUT_TESTS.test(path) &&
  !IN_PRODUCT_DIRECTORY.test(path);

/** Maven and Gradle keep no tests here, even in a class such as `KeySpec`. */
const IN_MAIN_SOURCES = /(?:^|\/)src\/main\//;
/** What a Ruby or Perl package ships, such as `lib/rack/test/cookie.rb`, but not `lib/app_test.rb`. */
const IN_LIBRARY = /^lib\/.*(?<!_test|_spec)\.(?:rb|pm)$/;

const TEST_PATHS = [IN_TEST_DIRECTORY, HAS_TEST_SUFFIX, HAS_TEST_PREFIX, IS_TEST_CLASS];

/** Whether a file is part of the product, even if its subject is testing. */
export const isShipped = (path: string): boolean => IN_MAIN_SOURCES.test(path) || IN_LIBRARY.test(path);

/** `path` is relative to the repository's root. */
export const isTestFile = (path: string): boolean =>
  !isShipped(path) && (TEST_PATHS.some((pattern) => pattern.test(path)) || hasJoinedTestName(path));
