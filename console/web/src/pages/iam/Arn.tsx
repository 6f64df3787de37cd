import { Copy } from '../../components/Copy'

export const Arn = ({ arn }: { arn: string }) => (
  <>
    <span className="o-mono">{arn}</span> <Copy text={arn} />
  </>
)
