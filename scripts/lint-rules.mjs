// A plugin for oxlint, with rules against ways of writing that save lines at the reader's cost.

const isWrittenText = (node) =>
  node.type === 'TemplateLiteral' || (node.type === 'Literal' && typeof node.value === 'string');

/** Forbids `const [a, b] = [x, y]`, where the reader has to count to find the value of a name. */
const noParallelAssignment = {
  create(context) {
    const check = (node, names, values) => {
      if (names.type !== 'ArrayPattern' || values?.type !== 'ArrayExpression') return;
      if (values.elements.some((value) => value?.type === 'SpreadElement')) return;
      context.report({ node, message: 'Give each name its value in a statement of its own.' });
    };
    return {
      VariableDeclarator: (node) => check(node, node.id, node.init),
      AssignmentExpression: (node) => check(node, node.left, node.right),
    };
  },
};

const TAG_AFTER_TEXT = /[^\s*].*\s@(param|returns|throws)\b/;

/** Forbids a tag after other text in a line of a comment, where it is easily overlooked. */
const noTagInsideLine = {
  create: (context) => ({
    Program() {
      for (const { value, loc } of context.sourceCode.getAllComments()) {
        if (value.split('\n').some((line) => TAG_AFTER_TEXT.test(line)))
          context.report({ loc, message: 'Begin a new line for each tag of this comment.' });
      }
    },
  }),
};

/** Forbids `'-a -b'.split(' ')`, which breaks as soon as one of the words holds a space. */
const noWordsInString = {
  create: (context) => ({
    CallExpression(node) {
      const { object, property } = node.callee;
      if (property?.name !== 'split' || !isWrittenText(object)) return;
      const [separator] = node.arguments;
      if (separator?.value === ' ' || separator?.regex?.pattern.startsWith(String.raw`\s`))
        context.report({ node, message: 'Write these words as an array.' });
    },
  }),
};

export default {
  meta: { name: 'meshwork' },
  rules: {
    'no-parallel-assignment': noParallelAssignment,
    'no-tag-inside-line': noTagInsideLine,
    'no-words-in-string': noWordsInString,
  },
};
